"""Runs a round of balancer_test.go for each line of input, which has the number of callers."""

import asyncio

from cairn_events import AsyncCairn, Event


async def call(cairn: AsyncCairn) -> None:
    await cairn.append("a-1", Event("Added"))
    assert [event async for event in cairn.read("a-1", limit=1)]


async def main() -> None:
    async with AsyncCairn() as cairn:
        while line := await asyncio.to_thread(input):
            await asyncio.gather(*(call(cairn) for _ in range(int(line))))
            print("done", flush=True)


asyncio.run(main())
