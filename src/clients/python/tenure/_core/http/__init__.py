"""Requests, credentials and failover. These modules must not know what a request is for."""
