"""Follows the settings below `app/`, and starts from a file if the cluster is down.

Run `tenure put app/color red` first.
"""

from dataclasses import dataclass

from tenure import Tenure


@dataclass
class Settings:
    color: str = ""
    workers: int = 0


for settings in Tenure().config("app/", Settings, file="app.json"):
    print(f'color "{settings.color}", {settings.workers} workers', flush=True)
