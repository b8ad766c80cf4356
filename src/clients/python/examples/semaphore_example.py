"""Runs a build when one of two slots is free, and cancels it if the slot is lost. Start several."""

import asyncio

from tenure.aio import Tenure


async def main() -> None:
    async with Tenure() as t, t.semaphore("builders", 2, wait=600) as slot:
        print(f"building with token {slot.token}", flush=True)
        await asyncio.sleep(1)
        print("built", flush=True)


asyncio.run(main())
