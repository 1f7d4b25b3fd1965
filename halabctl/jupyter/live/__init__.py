"""The live picture of the cluster."""
