"""Tests of cairn_events.testing."""

import os
import threading
import unittest
from collections.abc import Iterator
from dataclasses import replace
from itertools import count
from typing import Any
from unittest import mock

from cairn_events import Aggregate, Cairn, Event, Unavailable
from cairn_events.errors import Erased
from cairn_events.testing import erased, given, start_node

from tests.proxy import need_cairn

NOTHING: list[Event] = []


def collect(seen: list[Event], event: Event) -> list[Event]:
    seen.append(event)
    return seen


def report(seen: list[Event]) -> list[Event]:
    return [Event(event.type, [event.position, event.version, repr(event.data)]) for event in seen]


class Testing(unittest.TestCase):
    def test_given_selects_and_records_events(self) -> None:
        history = [Event("InStream", (1, 2)), Event("Untagged", stream="b-1"), Event("OtherCategory", stream="c-1", tags=["seat:1"]),
                   erased(Event("Tagged", "Ada", stream="b-1", tags=["seat:1"]))]
        scenario = given(history, begin=NOTHING, fold=collect, streams="a-1", query={"category": "b", "items": [{"tags": ["seat:1"]}]}).when(report)
        scenario.then_events([Event("InStream", [1, 1, "[1, 2]"], stream="a-1"), Event("Tagged", [4, 2, "None"])])
        failing = given(history, begin=NOTHING, fold=collect, fail_on_erased=True).when(report)
        failing.then_raises(Erased, "b-1")
        self.assertRaises(AssertionError, failing.then_raises, Erased, "c-1")

    def test_scenario_fails(self) -> None:
        empty = given([], begin=NOTHING, fold=collect)
        scenario = empty.when(lambda _: Event("A", 1))
        for wrong in (NOTHING, [Event("A")], [Event("A", True)], [Event("B", 1)], [Event("A", 1, tags=["t"])]):
            self.assertRaises(AssertionError, scenario.then_events, wrong)
        self.assertRaises(AssertionError, scenario.then_raises, Exception)
        calls = count(1)
        with self.assertRaisesRegex(AssertionError, "second run"):
            empty.when(lambda _: Event("A", next(calls))).then_events(Event("A", 1))

    def test_given_rejects_what_decide_rejects(self) -> None:
        queries: list[Any] = [[{"type": ["A"]}], [{"tags": "a:b"}], {"tags": "a:b"}]
        for query in queries:
            self.assertRaisesRegex(ValueError, "query", given, [], begin=NOTHING, fold=collect, query=query)
        empty = given([], begin=NOTHING, fold=collect, query=[{"tags": ["t"]}])
        for event in (Event("A"), Event("A", stream="$a"), Event("A", stream="a-1", tags=["t", "t"])):
            scenario = empty.when(mock.Mock(return_value=event))
            self.assertRaises(ValueError, scenario.then_events, event)
            self.assertRaises(AssertionError, scenario.then_raises, ValueError)
        self.assertRaisesRegex(ValueError, "type", given, [Event("")], begin=NOTHING, fold=collect)

    def test_only_decide_satisfies_then_raises(self) -> None:
        def reject(_: object) -> Iterator[Event]:
            yield Event("A")
            raise KeyError("sold out")

        given([], begin=NOTHING, fold=collect).when(reject).then_raises(KeyError, "sold out")
        broken = given([Event("A", {})], begin=0, fold=lambda _, event: int(event.data["amount"]))
        self.assertRaisesRegex(AssertionError, "while folding", broken.when(reject).then_raises, KeyError)
        forgetful = given([], begin=NOTHING, fold=collect).when(mock.Mock(return_value=None))
        self.assertRaisesRegex(AssertionError, "returned None", forgetful.then_raises, TypeError)

    def test_every_stated_field_is_compared(self) -> None:
        scenario = given([], begin=NOTHING, fold=collect).when(lambda _: Event("A", tags=["t"], meta={"a": 1}, correlation_id="c"))
        scenario.then_events(Event("A"))
        scenario.then_events(Event("A", causation_id=""))
        scenario.then_events(replace(Event("B"), type="A"))
        stated: list[dict[str, Any]] = [{"tags": []}, {"meta": {}}, {"meta": {"a": True}}, {"schema": 2}, {"tags": ()}, {"meta": None}, {"correlation_id": ""}]
        stated += [{name: "x"} for name in ("stream", "id", "correlation_id", "causation_id", "compensates", "traceparent", "content_type")]
        for members in stated:
            self.assertRaises(AssertionError, scenario.then_events, Event("A", **members))

    def test_factories_and_aggregates(self) -> None:
        history, expected = [Event("A")], Event("A", [1, 1, "None"])
        given(history, begin=list[Event], fold=collect).when(report).then_events(expected)
        given(history, aggregate=Aggregate(begin=list[Event], fold=collect)).when(report).then_events(expected)
        lossy: Aggregate[list[Event]] = Aggregate(begin=list[Event], fold=collect, clone=lambda state: state[1:])
        self.assertRaises(AssertionError, given(history, aggregate=lossy).when(report).then_events, expected)
        locked: Aggregate[Any] = Aggregate(begin=threading.Lock, fold=lambda state, _: state)
        self.assertRaisesRegex(TypeError, "clone", given([], aggregate=locked).when(lambda _: []).then_events, [])

    def test_node_is_isolated_and_stops(self) -> None:
        need_cairn()
        with mock.patch.dict(os.environ, CAIRN_NODE="not an address"), start_node() as url, Cairn(url) as cairn:
            self.assertEqual(1, cairn.append("a-1", Event("A"))["version"])
        with Cairn(url, retry_for=0) as cairn:
            self.assertRaises(Unavailable, cairn.position)

    def test_binary_in_directory(self) -> None:
        need_cairn()
        with mock.patch.dict(os.environ, CAIRN_BIN=os.path.dirname(os.environ["CAIRN_BIN"])), start_node() as url, Cairn(url) as cairn:
            self.assertEqual(1, cairn.append("a-1", Event("A"))["version"])

    def test_missing_binary(self) -> None:
        with mock.patch.dict(os.environ, CAIRN_BIN="./missing"), self.assertRaisesRegex(RuntimeError, "CAIRN_BIN"), start_node():
            pass
