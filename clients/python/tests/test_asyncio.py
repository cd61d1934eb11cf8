"""The client in asyncio: cancelling ends each call, and each function may be an async one."""

import asyncio
import functools
import itertools
import logging
import os
import time
import unittest
from collections.abc import AsyncGenerator, Awaitable, Callable
from typing import Any
from unittest import mock

from cairn_events import AsyncCairn, Cairn, Delivery, Event, errors
from cairn_events._shared import Batches

from tests.proxy import Proxy

# Timeout in seconds. A real hang in these tests lasts much longer.
PATIENCE = 60


class Store:
    """A checkpoint with async methods."""

    def __init__(self) -> None:
        self.at: str | None = None

    async def load(self) -> str | None:
        await asyncio.sleep(0)
        return self.at

    async def save(self, at: str) -> None:
        await asyncio.sleep(0)
        self.at = at


async def count(state: int, event: Event) -> int:
    await asyncio.sleep(0)
    return state + 1


async def report(state: int) -> Event:
    await asyncio.sleep(0)
    return Event("Counted", state)


class WithNode(unittest.IsolatedAsyncioTestCase):
    proxy: Proxy

    @classmethod
    def setUpClass(cls) -> None:
        cls.proxy = Proxy()
        cls.addClassCleanup(cls.proxy.close)

    def client(self, case: dict[str, Any] | None = None) -> AsyncCairn:
        client = AsyncCairn(**self.proxy.begin(case), retry_for=10 * PATIENCE)
        self.addAsyncCleanup(client.close)
        return client

    async def with_work(self, case: dict[str, Any] | None = None) -> AsyncCairn:
        """Return a client whose group g has one event."""
        client = self.client(case)
        await client.define_group("g", {"match": {"category": "a"}, "start": "beginning", "lease": "24h"})
        await client.append("a-1", Event("A"))
        return client

    async def share_connection(self, client: AsyncCairn) -> None:
        """Append concurrently until the client shares a connection."""
        deadline = time.monotonic() + PATIENCE
        while client._sharing._way is None:
            self.assertLess(time.monotonic(), deadline, "the client does not share a connection for its appends")
            await asyncio.gather(*(client.append("a", Event("A")) for _ in range(9)))


class Cancelling(WithNode):
    async def assert_ends(self, task: asyncio.Future[Any]) -> None:
        """Cancel a task once."""
        task.cancel()
        await asyncio.wait([task], timeout=PATIENCE)
        self.assertTrue(task.cancelled(), task)

    async def test_at_each_step_of_a_call(self) -> None:
        async def follow(client: AsyncCairn) -> None:
            async for _ in client.follow(checkpoint=Store()):
                pass

        async def read(client: AsyncCairn) -> None:
            async for _ in client.read("a-1"):
                pass

        calls: dict[str, Callable[[AsyncCairn], Awaitable[object]]] = {
            "append": lambda client: client.append("b", Event("B")),
            "decide": lambda client: client.decide("b", begin=0, fold=count, decide=report),
            "read": read,
            "follow": follow,
            "work": lambda client: client.work("g", lambda event: None),
        }
        options = self.proxy.begin()
        async with AsyncCairn(**options) as client:
            await client.define_group("g", {"match": {"category": "a"}})
            await client.append("a-1", Event("A"))
        for (name, call), steps in itertools.product(calls.items(), range(16)):
            with self.subTest(name, steps=steps):
                async with AsyncCairn(**options) as client:  # a new client, so that it must open a connection
                    task = asyncio.ensure_future(call(client))
                    for _ in range(steps):
                        await asyncio.sleep(0)
                    if not task.done():
                        await self.assert_ends(task)

    async def test_a_handler_that_swallows_it(self) -> None:
        client, begun = await self.with_work(), asyncio.Event()

        async def handle(event: Delivery) -> None:
            begun.set()
            try:
                await asyncio.Event().wait()
            except asyncio.CancelledError:
                pass

        task = asyncio.create_task(client.work("g", handle))
        await begun.wait()
        with mock.patch("cairn_events._aio._GRACE", 10 * PATIENCE):
            await self.assert_ends(task)

    async def test_work_gives_its_event_back(self) -> None:
        client, begun = await self.with_work(), asyncio.Event()

        async def handle(event: Delivery) -> None:
            begun.set()
            await asyncio.Event().wait()

        task = asyncio.create_task(client.work("g", handle))
        await begun.wait()
        with mock.patch("cairn_events._aio._GRACE", 10 * PATIENCE):
            await self.assert_ends(task)
        self.assertEqual(0, (await client.request("GET", "/v1/groups/g"))["under_way"])

    async def test_work_that_can_give_nothing_back(self) -> None:
        client, begun = await self.with_work({"faults": [{"on": "settle", "do": "drop"}]}), asyncio.Event()

        async def handle(event: Delivery) -> None:
            begun.set()
            await asyncio.Event().wait()

        task = asyncio.create_task(client.work("g", handle))
        await begun.wait()
        with mock.patch("cairn_events._aio._GRACE", 0.05):
            await self.assert_ends(task)

    async def test_close_ends_a_batch_that_has_not_begun(self) -> None:
        client = self.client({"faults": [{"on": "append", "do": "hold"}]})
        await self.share_connection(client)
        tasks = [asyncio.create_task(client.append("a", Event("A"))) for _ in range(9)]
        await asyncio.sleep(0)
        await client.close()
        _, waiting = await asyncio.wait(tasks, timeout=PATIENCE)
        self.assertFalse(waiting)
        for task in tasks:
            self.assertIsInstance(task.exception() or task.result(), (dict, errors.Closed, errors.OutcomeUnknown))


class AsyncFunctions(WithNode):
    async def test_decide(self) -> None:
        async def generate(state: int) -> AsyncGenerator[Event, None]:
            yield Event("Counted", state)

        client = self.client()
        await client.append("a", [Event("A"), Event("A")])
        await client.decide("a", begin=0, fold=count, decide=report)
        await client.decide("a", begin=0, fold=count, decide=generate)
        await client.decide("a", begin=0, fold=lambda state, event: state + 1, decide=lambda state: report(state))
        self.assertEqual([2, 3, 4], [event.data async for event in client.read("a", type="Counted")])

    async def test_checkpoint(self) -> None:
        client, store = self.client(), Store()
        await client.append("a", [Event("A"), Event("B"), Event("C")])
        for want in ("AB", "BC"):
            events = client.follow("a", checkpoint=store)
            self.assertEqual(want, (await anext(events)).type + (await anext(events)).type)
            await events.aclose()

    async def test_stop_must_answer_at_once(self) -> None:
        stop: Any = mock.AsyncMock()
        with self.assertRaisesRegex(TypeError, "stop.is_set is an async function"):
            await self.client().work("g", lambda event: None, stop=stop)

    def test_the_blocking_client_says_so_at_once(self) -> None:
        class Handler:
            async def __call__(self, event: object) -> None:
                pass

        async def generate(event: object) -> AsyncGenerator[Event, None]:
            yield Event("A")

        def no_request(*arguments: object) -> None:
            self.fail("the client has begun a request")

        client: Any = Cairn(**self.proxy.begin())
        self.addCleanup(client.close)
        calls: dict[str, Callable[[Any], object]] = {
            "fold": lambda f: client.decide("a", begin=0, fold=f, decide=lambda state: []),
            "decide": lambda f: client.decide("a", begin=0, fold=lambda state, event: state, decide=f),
            "the handler": lambda f: client.work("g", f),
            "the workflow function": lambda f: client.process("p", f, key="a", begins="A"),
            "checkpoint.save": lambda f: next(client.follow(checkpoint=mock.Mock(save=f))),
        }
        with mock.patch("cairn_events._calls.Caller.learn_if_due", no_request):
            for (what, call), function in itertools.product(calls.items(), (report, generate, functools.partial(count, 1), Handler())):
                with self.subTest(what, function=function), self.assertRaisesRegex(TypeError, f"^{what} is an async function"):
                    call(function)

    def test_the_blocking_client_finds_hidden_ones(self) -> None:
        client: Any = Cairn(**self.proxy.begin())
        self.addCleanup(client.close)
        client.append("a", Event("A"))
        calls: dict[str, Callable[[], object]] = {
            "fold": lambda: client.decide("a", begin=0, fold=lambda state, event: count(state, event), decide=lambda state: []),
            "decide": lambda: client.decide("a", begin=0, fold=lambda state, event: state, decide=lambda state: report(state)),
            "checkpoint.load": lambda: next(client.follow(checkpoint=mock.Mock(load=Store().load, save=print))),
            "checkpoint.save": lambda: list(client.follow(checkpoint=mock.Mock(load=str, save=lambda at: Store().save(at)))),
        }
        for what, call in calls.items():
            with self.subTest(what), self.assertRaisesRegex(TypeError, f"^{what} is an async function"):
                call()


class BehindProxy(WithNode):
    async def test_lines_that_are_delayed_go_in_batches(self) -> None:
        client = self.client()
        with mock.patch("cairn_events._shared._DELAY", 0):
            await self.share_connection(client)
        self.assertIsInstance(client._sharing._way, Batches)

    async def test_an_error_names_it(self) -> None:
        note = "; HTTP_PROXY names the proxy proxy.example:3128, but this client connects directly"
        environment = {"HTTP_PROXY": "http://ann:secret@proxy.example:3128/", "NO_PROXY": "near.example"}
        with mock.patch.dict(os.environ, environment, clear=True), mock.patch("cairn_events._aio.AsyncIO.connect", side_effect=OSError("no route")):
            for node, end in {"far.example:7070": note, "near.example:7070": "", "127.0.0.1:7070": "", "https://far.example": ""}.items():
                with self.subTest(node), self.assertRaises(errors.Unavailable) as raised:
                    async with AsyncCairn(node, retry_for=0) as client:
                        await client.position()
                self.assertTrue(str(raised.exception).endswith("no route" + end), raised.exception)


logging.getLogger("asyncio").setLevel(logging.ERROR)  # in debug mode, asyncio warns about each slow callback

if __name__ == "__main__":
    unittest.main()
