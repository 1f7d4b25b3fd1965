"""Run chapters with papermill, reset a lab, exchange its cluster, and cause incidents."""
