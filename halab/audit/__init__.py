"""Judge from a saved CIB whether its cluster survives the loss of each node. See `judge.audit`."""
