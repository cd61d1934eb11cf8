"""Tests of cairn_events.testing."""

import os
import unittest
from itertools import count
from typing import Any
from unittest import mock

from cairn_events import Cairn, Event, Unavailable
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
        empty.when(lambda _: Event("A")).then_raises(ValueError, "no stream")
        wrong: list[Any] = [[7], [""], ["t", "t"]]
        for tags in wrong:
            empty.when(mock.Mock(return_value=Event("A", stream="a-1", tags=tags))).then_raises(ValueError, "tags")

    def test_node_is_isolated_and_stops(self) -> None:
        need_cairn()
        with mock.patch.dict(os.environ, CAIRN_NODE="not an address"), start_node() as url, Cairn(url) as cairn:
            self.assertEqual(1, cairn.append("a-1", Event("A"))["version"])
        with Cairn(url, retry_for=0) as cairn:
            self.assertRaises(Unavailable, cairn.position)

    def test_missing_binary(self) -> None:
        with mock.patch.dict(os.environ, CAIRN_BIN="./missing"), self.assertRaisesRegex(RuntimeError, "CAIRN_BIN"), start_node():
            pass
