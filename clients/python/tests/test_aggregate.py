"""Local reads, the aggregate cache and row decisions, against a real node."""

import os
import random
import threading
import unittest
import weakref
from collections.abc import Callable
from contextlib import ExitStack
from typing import Any
from unittest import mock

from cairn_events import Aggregate, Cairn, Event
from cairn_events._blocking import run
from cairn_events._http import Response
from cairn_events._requests import Request
from cairn_events._test_node import start_node
from cairn_events.errors import ConditionFailed, NotFound, RowStopped

from tests.proxy import need_cairn

State = list[Any]


def fold(state: State, event: Event) -> State:
    return [*state, event.data]


def refuse() -> list[Event]:
    raise LookupError


class Aggregates(unittest.TestCase):
    def setUp(self) -> None:
        need_cairn()
        stack = ExitStack()
        self.addCleanup(stack.close)
        self.url = stack.enter_context(start_node())
        self.cairn = stack.enter_context(Cairn(self.url, token=""))
        self.folded = 0
        self.schema = 1

    def counting(self, state: State, event: Event) -> State:
        self.folded += 1
        state.append(event.data)
        return state

    def upcast(self) -> None:
        if self.schema == 1:
            self.cairn.register_schema("T", 1, {"schema": {}})
        self.schema += 1
        self.cairn.register_schema("T", self.schema, {"schema": {}, "upcast": "data + 100", "examples": [{"old": 1, "new": 101}]})

    def check_lagging(self, stream: str, expected: State, change: Callable[[str], object], if_stale: Callable[[], list[Event]] | None = None) -> int:
        """Decide with a local read that misses a change, and return the number of requests."""
        with Cairn(self.url, token="") as cairn:
            cairn.decide(stream, begin=State, fold=fold, decide=lambda _: [])  # the client learns that the node can detect stale reads
            position = cairn.append(stream, [Event("T", 1), Event("T", 2)])["last_position"]
            do = cairn._client._caller.do
            stale = run(do(Request(f"/v1/streams/{stream}/events?consistency=local")))
            change(stream)
            targets: list[str] = []

            async def lagging(request: Request, *more: Any) -> Response:
                targets.append(request.target)
                return stale if "consistency=local" in request.target else await do(request, *more)

            def decide(state: State) -> list[Event]:
                return if_stale() if if_stale and len(state) < 3 else [Event("Copied", state, stream="copy")]

            with mock.patch.object(cairn._client._caller, "do", lagging):
                made = cairn.decide(stream, begin=State(), fold=fold, decide=decide)
        self.assertEqual([event.data for event in made.events], [expected], stream)
        self.assertIn(f"consistency=local&min_position={max(position, stale.position)}", targets[0])
        return len(targets)

    def test_a_decision_reflects_changes_that_its_first_read_missed(self) -> None:
        third = Event("T", 3, id="third")

        def add(stream: str) -> None:
            self.cairn.append(stream, third)

        self.assertEqual(self.check_lagging("current", [1, 2], str), 2)
        self.check_lagging("appended", [1, 2, 3], add)
        self.check_lagging("empty", [1, 2, 3], add, list)
        self.check_lagging("refused", [1, 2, 3], add, refuse)
        self.check_lagging("duplicate", [1, 2, 3], add, lambda: [third])
        self.check_lagging("invalid", [1, 2, 3], add, lambda: [Event("T" * 1000)])
        self.check_lagging("truncated", [2], lambda stream: self.cairn.delete(stream, before=2))
        self.check_lagging("erased", [None, None], lambda stream: self.cairn.erase(stream=stream, reason="test"))
        self.check_lagging("upcast", [101, 102], lambda _: self.upcast())

    def test_cached_and_uncached_states_are_equal(self) -> None:
        seed = os.environ.get("TEST_SEED", "1")
        cairn, chance, total = self.cairn, random.Random(seed), 0
        cached: Aggregate[State] = Aggregate(begin=list, fold=self.counting)
        query = [{"tags": ["t0"]}]
        boundaries: list[dict[str, Any]] = [{"streams": "a"}, {"streams": ["a", "b"]}, {"query": query}, {"streams": "b", "query": query}]
        for step in range(150):
            stream, n, boundary = chance.choice("ab"), chance.randrange(40), chance.choice(boundaries)
            version = cairn.append(stream, Event("T", step, tags=[chance.choice(["t0", "t1"])]))["versions"][stream]
            if n == 0:
                cairn.erase(stream=stream, reason="test")
            elif n == 1:
                cairn.delete(stream)
            elif n == 2 and version > 4:
                cairn.delete(stream, before=version - 3)
            elif n == 3:
                self.upcast()
            expected = cairn.decide(begin=State(), fold=fold, decide=lambda _: [], linearizable=True, **boundary).state
            if step % 2:
                state, _ = cairn.load(cached, **boundary)
            else:
                state = cairn.decide(aggregate=cached, decide=lambda s: Event("T", len(s), stream="a"), **boundary).state
            self.assertEqual(state, expected, f"seed {seed}, step {step}")
            total += len(state)
            state.clear()  # must not affect the cache
        self.assertLess(self.folded, total * 0.75)

    def test_the_cache_is_bounded_and_bypassed_with_old_nodes(self) -> None:
        cached: Aggregate[State] = Aggregate(begin=list, fold=self.counting, entries=2)
        for stream in "abc":
            self.cairn.append(stream, Event("T"))
        for stream in "abacab":
            self.cairn.load(cached, stream)
        self.assertEqual(self.folded, 4)
        do = self.cairn._client._caller.do

        async def old(request: Request) -> Response:
            response = await do(request)
            response.body = response.body.replace(b'"basis"', b'"unknown"')
            response.header.pop("cairn-system-versions", None)
            return response

        with mock.patch.object(self.cairn._client._caller, "do", old):
            for stream in "aa":
                self.cairn.load(cached, stream)
        self.assertEqual(self.folded, 6)

    def test_endless_stale_reads_end_with_a_conflict(self) -> None:
        with Cairn(self.url, token="", retry_for=0) as cairn:
            do = cairn._client._caller.do

            async def stale(request: Request) -> Response:
                response = await do(request)
                response.body = b'{"stale": true}'
                return response

            with mock.patch.object(cairn._client._caller, "do", stale), self.assertRaisesRegex(ConditionFailed, "each of 31 reads"):
                cairn.decide("a", begin=State, fold=fold, decide=lambda _: [])

    def test_an_unused_state_leaves_memory(self) -> None:
        freed = threading.Event()

        def clone(state: set[int]) -> set[int]:
            weakref.finalize(copied := set(state), freed.set)
            return copied

        cached: Aggregate[set[int]] = Aggregate(begin=set, fold=lambda state, _: state, clone=clone, max_age=0.05)
        self.cairn.load(cached, "a")
        self.assertTrue(freed.wait(30))

    def test_a_decision_from_a_row(self) -> None:
        cairn = self.cairn
        seen: list[int] = []

        def decide(state: dict[str, int]) -> Event:
            seen.append(state["sum"])
            if len(seen) == 1:
                cairn.append("n-1", Event("T", 100))
            if len(seen) == 2:
                cairn.delete("n-1")
            return Event("T", "no number")

        with self.assertRaises(NotFound):
            cairn.decide(row=("sum", "n-1"), decide=decide)
        cairn.define_projection("sum", {"match": {"category": "n"}, "init": {"sum": 5}, "when": {"T": "{'sum': state.sum + event.data}"}})
        appended = cairn.decide(row=("sum", "n-1"), decide=decide).appended
        assert appended
        self.assertEqual(seen, [5, 105, 5])
        with self.assertRaisesRegex(RowStopped, f"at position {appended['last_position']}:"):
            cairn.decide(row=("sum", "n-1"), decide=decide)
        with self.assertRaisesRegex(ValueError, "must be keyed"):
            cairn.decide(row=("sum", "m-1"), decide=decide)
