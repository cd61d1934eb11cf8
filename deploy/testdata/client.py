"""Uses the node that the environment names, for proxy_test.go. No attempt has a time limit, so one that hangs is noticed."""

import asyncio

from cairn_events import AsyncCairn, Delivery, Event


async def main() -> None:
    async with AsyncCairn(attempt_timeout=3600) as cairn:
        stream, count = "python-a/b c", 0

        async def append() -> int:
            return len(await asyncio.gather(*(cairn.append(stream, Event("Added", "x" * 1000)) for _ in range(50))))

        while cairn._sharing._way is None:  # until the client has found out how appends can go together
            count += await append()
            await asyncio.sleep(0.1)
        count += await append() + await append()
        assert [event.version async for event in cairn.read(stream)] == list(range(1, count + 1))

        events = cairn.follow(stream, after=await cairn.position())
        await cairn.define_group("python", {"match": {"types": ["PythonAsked"]}})
        await cairn.append(stream, Event("PythonAsked"))
        assert (await anext(events)).type == "PythonAsked"

        def answer(event: Delivery) -> Event:
            return Event("Answered")

        work = asyncio.create_task(cairn.work("python", answer))
        assert (await anext(events)).type == "Answered"
        work.cancel()
        await asyncio.wait([work])
        await events.aclose()


asyncio.run(main())
