"""The cluster, the proxies and the steps that `scenarios.py` and `bad-days.py` use."""
