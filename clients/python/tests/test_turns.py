"""Decisions that compete take turns."""

import asyncio
import time
import unittest
import unittest.mock
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from cairn_events import AsyncCairn, Cairn, Event
from cairn_events._blocking import run
from cairn_events._turns import Place, Turns
from tests.proxy import Proxy


def count(n: int, _: Event) -> int:
    return n + 1


def adding(name: str) -> dict[str, Any]:
    """Return the arguments of a decision that appends an event to stream a."""

    def decide(n: int) -> Event:
        return Event(name, n, stream="a", tags=["x"])

    return {"begin": 0, "fold": count, "decide": decide}


def queued(turns: Turns) -> int:
    return sum(len(queue.waiters) for queue in list(turns.queues.values()))


class TakingTurns(unittest.TestCase):
    proxy: Proxy

    @classmethod
    def setUpClass(cls) -> None:
        cls.proxy = Proxy()
        cls.addClassCleanup(cls.proxy.close)

    def setUp(self) -> None:
        self.options = self.proxy.begin()
        self.client = Cairn(**self.options)
        self.addCleanup(self.client.close)
        self.turns = self.client._client._caller.turns
        self.limit(60)

    def tearDown(self) -> None:
        self.assertEqual({}, self.turns.queues)

    def limit(self, seconds: float) -> None:
        patch = unittest.mock.patch("cairn_events._turns.TURN_LIMIT", seconds)
        patch.start()
        self.addCleanup(patch.stop)

    def in_turn(self, chosen: dict[str, Any], meanwhile: Callable[[], None]) -> None:
        """Make a decision that loses once, and then calls meanwhile while it has the turn."""

        def decide(n: int) -> Event:
            if n == 0:
                self.client.append("a", Event("Other", tags=["x"]))
            elif n == 1:
                meanwhile()
            return Event("First", stream="a", tags=["x"])

        self.client.decide(**chosen, begin=0, fold=count, decide=decide)

    def types(self) -> list[str]:
        return [event.type for event in self.client.read("a")]

    def in_order(self, chosen: dict[str, Any]) -> None:
        tries: list[int] = []

        def start_others() -> None:
            for i, name in enumerate("ABC"):
                made = pool.submit(lambda arguments: tries.append(self.client.decide(**arguments).tries), chosen | adding(name))
                while queued(self.turns) < i + 2 and not made.done():
                    time.sleep(0.001)
            self.assertEqual(1, self.client.decide(**chosen, begin=0, fold=count, decide=lambda _: []).tries)  # it does not wait

        with ThreadPoolExecutor(3) as pool:
            self.in_turn(chosen, start_others)
        self.assertEqual(["Other", "First", "A", "B", "C"], self.types())
        self.assertEqual([2, 2, 2], tries)

    def test_in_order_on_a_stream(self) -> None:
        self.in_order({"streams": ["b", "a"]})

    def test_in_order_on_a_query(self) -> None:
        self.in_order({"query": [{"tags": ["x"]}]})

    def test_a_function_may_decide_about_the_same_stream(self) -> None:
        self.limit(0.05)
        self.in_turn({"streams": "a"}, lambda: self.assertEqual(1, self.client.decide("a", **adding("Inner")).tries))
        self.assertEqual(["Other", "Inner", "First"], self.types())

    def test_a_single_try_does_not_wait(self) -> None:
        place = Place(self.turns)
        run(place.take_turn("a"))
        self.client.decide("a", **adding("A"), tries=1)
        self.assertEqual(1, queued(self.turns))
        place.leave()

    def test_all_turns_of_several_busy_streams(self) -> None:
        async def main() -> None:
            async with AsyncCairn(**self.options) as client:
                self.turns = client._caller.turns
                first, second = Place(self.turns), Place(self.turns)
                await first.take_turn("a")
                await second.take_turn("b")
                one, other = asyncio.create_task(first.take_turn("b")), asyncio.create_task(second.take_turn("a"))
                self.assertTrue(await one)
                self.assertEqual({"a": 2, "b": 1}, {key: len(queue.waiters) for key, queue in self.turns.queues.items()})
                first.leave()
                self.assertTrue(await other)
                self.assertEqual({"a", "b"}, set(self.turns.queues))
                second.leave()

        asyncio.run(main())

    def test_a_cancelled_task_leaves_the_queue(self) -> None:
        async def main() -> None:
            async with AsyncCairn(**self.options) as client:
                self.turns = client._caller.turns
                place = Place(self.turns)
                await place.take_turn("a")
                tasks: list[asyncio.Task[Any]] = []
                for name in "ABC":
                    tasks.append(asyncio.create_task(client.decide("a", **adding(name))))
                    while queued(self.turns) <= len(tasks) and not tasks[-1].done():
                        await asyncio.sleep(0.001)
                place.leave()
                tasks[0].cancel()  # just as it gets the turn
                await asyncio.gather(*tasks[1:])

        asyncio.run(main())
        self.assertEqual(["B", "C"], self.types())
