"""Registers an instance of `web`, and prints all instances whenever one comes or goes. Start several."""

import sys

from tenure import Tenure

port = sys.argv[1] if len(sys.argv) > 1 else "8080"
with Tenure() as t, t.register(f"web/{port}", f"http://127.0.0.1:{port}"):
    for instances in t.services("web"):
        print("web: " + " ".join(one.address for one in instances if one.address), flush=True)
