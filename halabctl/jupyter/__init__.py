"""The student's JupyterLab, the proxy that leads to it, and JupyterHub."""
