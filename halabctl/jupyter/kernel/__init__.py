"""The kernel `halab`, for papermill, nbval and other clients outside the lab host."""
