"""The processes that grade one student each, on this machine or on Dask's workers."""
