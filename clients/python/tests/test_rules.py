"""Compares the validation of the test kit with that of a real node."""

import os
import random
import unittest
from collections import Counter
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import replace
from decimal import Decimal
from typing import Any
from uuid import UUID

from cairn_events import Event, Problem
from cairn_events.testing import given, start_cairn

from tests.proxy import need_cairn

TRACE = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
TEXTS: list[Any] = ["", "a", "a b", "a-b", "$a", ".", "..", "a\n", "\x7f", "\x9f", "\xa0", "\ud800", "é" * 128, "é" * 128 + "a", "s" * 512, "s" * 513,
                    7, True, None, b"a", ["a"], UUID(int=1)]


def nested(depth: int) -> object:
    return [nested(depth - 1)] if depth else '[{"\\'


VALUES: dict[str, list[Any]] = {
    **dict.fromkeys(("stream", "type", "id", "correlation_id", "causation_id", "tracestate"), TEXTS),
    "compensates": ["old", "a", "missing", 7],
    "content_type": ["image/png", "application/json", "a" * 257, 7],
    "traceparent": [TRACE, TRACE.upper(), TRACE + "\n", "01" + TRACE[2:], TRACE[:36] + "0" * 16 + "-01", 7],
    "tags": ["t", ["t", "t"], *([text] for text in TEXTS), *([str(i) for i in range(n)] for n in (32, 33))],
    "schema": [-1, 1 << 32, 1.5, "1", True],
    "meta": [{}, {"a": 1}, [1], "a", 7, {1: 1, "1": 1}, {"a": {1}}, *({"a": "x" * ((64 << 10) - n)} for n in (7, 8))],
    "data": [b"a", "\ud800", "\0", float("nan"), Decimal("1e400"), {1}, [{1: 1, "1": 1}], {(1,): 1}, nested(125), nested(126)],
}


def error_of(call: Callable[[], object]) -> Exception | None:
    try:
        call()
    except (Problem, TypeError, ValueError) as error:
        return error
    return None


class Rules(unittest.TestCase):
    def setUp(self) -> None:
        need_cairn()
        stack = ExitStack()
        self.addCleanup(stack.close)
        self.cairn = stack.enter_context(start_cairn())
        self.accepted: Counter[bool] = Counter()

    def compare(self, *forms: dict[str, Any], query: Any = ()) -> None:
        """Run one decision in the kit and on the node, which must both accept it or both reject it."""
        events = [replace(Event("A"), **form) for form in forms]
        stream, history = f"s-{self.accepted.total()}", [Event("A", 1, id="old", tags=["x", "y"])]
        self.cairn.append(stream, history)
        options: dict[str, Any] = {"streams": stream, "query": query, "begin": int, "fold": lambda n, _: n}
        kit = error_of(lambda: given(history, **options).when(lambda _: events).then_events(events))
        node = error_of(lambda: self.cairn.decide(decide=lambda _: events, **options))
        self.accepted[node is None] += 1
        with self.subTest(f"{forms!a:.200} {query!a:.200}"):
            self.assertEqual(kit is None, node is None, f"kit: {kit!a:.200}, node: {node!a:.200}")

    def test_each_field(self) -> None:
        for name, values in VALUES.items():
            for value in values:
                self.compare({name: value})
        for text in TEXTS:
            self.compare({"traceparent": TRACE, "tracestate": text})
        for text in [*TEXTS, "application/json"]:
            self.compare({"content_type": text, "data": b"{}"})

    def test_ids(self) -> None:
        old = {"id": "old", "data": 1, "tags": ["x", "y"]}
        changes: list[dict[str, Any]] = [{}, {"data": 1.0}, {"data": True}, {"type": "B"}, {"tags": ["y", "x"]}, {"tags": []}, {"meta": {"a": 1}},
                                         {"traceparent": TRACE}, {"causation_id": "c"}, {"stream": "other"}]
        for change in changes:
            self.compare(old | change)
        self.compare(old, {})
        self.compare({"id": "a"}, {"id": "a"})
        self.compare({"id": "a"}, {"id": "a", "stream": "other"})
        self.compare({"id": "a"}, {"compensates": "a"})
        self.compare({"compensates": "a"}, {"id": "a"})

    def test_sizes(self) -> None:
        for over in (0, 1):
            self.compare({"data": "x" * ((1 << 20) - 2 + over)})
            self.compare({"data": bytes((1 << 20) + over), "content_type": "a/b"})
            self.compare(*({"stream": "b", "data": "x" * ((1 << 20) - 40 + n)} for n in (0, over)))
        self.compare(*[{"data": 1}] * 10_001)
        self.assertEqual({True: 3, False: 4}, self.accepted)

    def test_queries(self) -> None:
        for text in TEXTS:
            for query in ([{"types": [text]}], [{"tags": [text]}], [{"tags": text}], {"streams": [text]}, {"category": text, "streams": ["a-1"]}):
                self.compare({}, query=query)
        for field in ("items", "streams"):
            self.compare({}, query={"category": "a", field: None})
        for field, n in (("tags", 0), ("tags", 32), ("tags", 33), ("types", 255), ("types", 256)):
            self.compare({}, query=[{field: [str(i) for i in range(n)]}])

    def test_random_appends(self) -> None:
        chance = random.Random(os.environ.get("TEST_SEED", "1"))
        names = sorted(VALUES.keys() - {"stream"})  # the in-memory test kit would not know IDs from earlier rounds in a shared stream
        for _ in range(150):
            self.compare(*({name: chance.choice(VALUES[name]) for name in chance.sample(names, chance.randrange(3))} for _ in range(chance.randint(1, 3))))
        self.assertEqual(2, len(self.accepted))
