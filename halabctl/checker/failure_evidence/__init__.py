"""After a failed check, look at the cluster as an administrator does, and show what stands out."""
