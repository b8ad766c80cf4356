"""The protocols, which exist once and run on the thread of a client. `tenure` and `tenure.aio` only wait for them."""
