"""CairnStore, with LangGraph's own store in memory as the model of what is right."""

import asyncio
import json
import random
import sqlite3
import unittest
from contextlib import closing
from dataclasses import dataclass
from datetime import date, datetime, time, timezone
from http import HTTPStatus
from tempfile import NamedTemporaryFile
from typing import Any
from unittest import mock
from uuid import UUID

import orjson
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.store.base import BaseStore
from langgraph.store.memory import InMemoryStore

from cairn_events import Cairn, CairnError, Event
from cairn_events._erasures import SinceRead
from cairn_events._warnings import warn_once
from cairn_events.langgraph import CairnSaver, CairnStore, thread
from tests.proxy import Proxy

ANN, BOB = ("customers", "1"), ("customers", "2")
DEEP = tuple("abcdefgh")
NAMESPACES = [("a",), ("a", "b"), ("ab",), ("a", "b", "c"), ("b", "é b"), (*DEEP, "i"), (*DEEP, "j")]
FILTERS: list[Any] = [None, {"n": 1}, {"n": {"$gt": 1}}, {"n": {"$gte": 1, "$lt": 3}}, {"n": {"$lte": "1"}}, {"n": {"$ne": 2}}, {"n": {"$eq": 2}},
                      {"of": {"n": 0}}, {"list": (1, 2)}, {"missing": None}, {"missing": 1}]


@dataclass
class Trip:
    day: date
    stops: tuple[str, ...]


def contents(items: Any) -> list[Any]:
    return sorted((item.namespace, item.key, item.value) for item in items if item)


class Store(unittest.TestCase):
    proxy: Proxy

    @classmethod
    def setUpClass(cls) -> None:
        cls.proxy = Proxy()
        cls.addClassCleanup(cls.proxy.close)

    def setUp(self) -> None:
        self.cairn = Cairn(**self.proxy.begin())
        self.addCleanup(self.cairn.close)
        self.store = CairnStore(self.cairn, tags=lambda namespace: f"customer:{namespace[-1]}")

    def erase(self) -> None:
        self.cairn.request("POST", "/v1/erasures", {"tag": "customer:1", "reason": "a test"})

    def test_like_the_store_in_memory(self) -> None:
        model, chance = InMemoryStore(), random.Random(1)
        for round in range(70):
            namespace, key, n = chance.choice(NAMESPACES), chance.choice(["b", "", "k/é"]), chance.randrange(5)
            prefix = chance.choice(NAMESPACES)[:chance.randrange(10)]
            seen = []
            for store in (model, self.store):
                if n == 4:
                    store.delete(namespace, key)
                else:
                    store.put(namespace, key, {"n": n, "of": {"n": n % 2, "more": True}, "list": [1, n]})
                seen.append([contents([store.get(namespace, key)]), contents(store.search(prefix, filter=FILTERS[round % len(FILTERS)], limit=99))])
            self.assertEqual(seen[1], seen[0], round)
        for namespace in NAMESPACES:  # the model also lists namespaces that have become empty
            for store in (model, self.store):
                store.put(namespace, "last", {"n": 0})
        wishes: list[Any] = [{}, {"prefix": ("a",)}, {"prefix": ("*", "b")}, {"suffix": ("b", "*")}, {"prefix": ("a",), "suffix": ("c",)}, {"max_depth": 2},
                             {"limit": 2, "offset": 1}, {"prefix": (*DEEP, "j")}]
        for wish in wishes:
            self.assertEqual(self.store.list_namespaces(**wish), model.list_namespaces(**wish), wish)

    def test_query_is_ignored_with_one_warning(self) -> None:
        model = InMemoryStore()
        for store in (model, self.store):
            store.put(ANN, "seat", {"text": "window"})
        warn_once.cache_clear()
        with self.assertLogs("cairn_events", "WARNING") as logs:
            for query in ("food", "drinks"):
                self.assertEqual(contents(self.store.search(ANN, query=query)), contents(model.search(ANN, query=query)))
        self.assertEqual(1, sum("ignores its query" in line for line in logs.output), logs.output)

    def test_values_like_the_store_for_sqlite(self) -> None:
        """That store keeps what orjson makes of a value."""
        values = [datetime(2026, 2, 1, 9, 5, tzinfo=timezone.utc), datetime.fromisoformat("2026-02-01T09:05:00.25"), date(2026, 2, 1), time(9, 5),
                  UUID(int=7), HTTPStatus.OK, Trip(date(2026, 2, 1), ("Porto",)), float("nan"), 2**63, 1e-7, "\0", [(), {"": None}]]
        for value in values:
            with self.subTest(value):
                self.store.put(ANN, "a", {"of": value})
                self.assertEqual(contents(self.store.search(ANN, filter={"of": value})), [(ANN, "a", orjson.loads(orjson.dumps({"of": value})))])

    def test_filters_like_the_store_for_sqlite(self) -> None:
        """That store lets SQLite compare a field of the JSON. The field and the bound are of one kind here."""
        chance = random.Random(2)
        kinds: dict[str, list[Any]] = {"day": ["2026-01-31", "2026-02-01", "2026-02-01T09:05:00", "2026-10-01"], "n": [-1, 0, True, 1.5, 2, 10],
                                       "name": ["", "Ann", "Nan", "Infinity", "ann", "é", "\uff21", "😀"]}
        signs = {"$gt": ">", "$gte": ">=", "$lt": "<", "$lte": "<=", "$eq": "="}
        with closing(sqlite3.connect(":memory:")) as model:
            model.execute("create table store (key, value)")
            for key in "abcdefghijkl":
                value = {name: chance.choice(some) for name, some in kinds.items() if chance.random() < 0.9}
                self.store.put(ANN, key, {**value, "in": value})
                model.execute("insert into store values (?, ?)", (key, json.dumps({**value, "in": value})))
            for _ in range(120):
                name, sign = chance.choice([*kinds]), chance.choice([*signs])
                path, bound = chance.choice(["", "in."]) + name, chance.choice(kinds[name])
                wanted = model.execute(f"select key from store where json_extract(value, ?) {signs[sign]} ? order by key", (f"$.{path}", bound))
                found = self.store.search(ANN, filter={path: {sign: bound}}, limit=99)
                self.assertEqual(sorted(item.key for item in found), [key for key, in wanted], (path, sign, bound))
        self.store.put(BOB, "a", {"day": date(2026, 2, 1)})
        for day, count in ((date(2026, 2, 1), 1), (date(2026, 2, 2), 0)):
            self.assertEqual(len(self.store.search(BOB, filter={"day": {"$gte": day}})), count)

    def test_order_times_and_filters(self) -> None:
        for n, key in enumerate("abca"):
            self.store.put(ANN, key, {"n": n})
        self.assertEqual([[item.key for item in self.store.search(ANN, limit=2, offset=offset)] for offset in (0, 2)], [["a", "c"], ["b"]])
        a, c, b = self.store.search(ANN)
        self.assertTrue(a.created_at <= b.created_at == b.updated_at <= c.created_at <= a.updated_at and a.created_at < a.updated_at)
        for filter, keys in (({"n": {"$in": [1, 3]}}, "ab"), ({"n": {"$nin": [1, 3]}}, "c"), ({"missing": {"$lt": 1}}, "")):
            self.assertEqual("".join(item.key for item in self.store.search(ANN, filter=filter)), keys)
        with self.assertRaisesRegex(ValueError, r"unsupported filter operator \$like"):
            self.store.search(ANN, filter={"n": {"$like": 1}})
        self.assertRaises((TypeError, ValueError), self.store.put, ANN, "a", {"n": object()})
        self.assertEqual(contents([self.store.get(ANN, "a")]), [(ANN, "a", {"n": 3})])

    def test_in_a_graph(self) -> None:
        async def remember(state: MessagesState, *, store: BaseStore) -> None:
            await store.aput(ANN, str(len(await store.asearch(ANN))), {"text": state["messages"][0].content})

        async def run() -> None:
            graph: Any = StateGraph(MessagesState).add_node(remember).add_edge(START, "remember").compile(store=self.store)
            for text in ("tea", "milk"):
                await graph.ainvoke({"messages": [("user", text)]})
            await self.store.aclose()

        asyncio.run(run())
        self.assertEqual(contents(self.store.search(ANN)), [(ANN, "0", {"text": "tea"}), (ANN, "1", {"text": "milk"})])

    def test_what_was_erased_is_gone_and_not_written_back(self) -> None:
        self.store.put(ANN, "ann@example.org", {"name": "Ann"})
        CairnStore(self.cairn).put(ANN, "likes", {"Ann": "tea"})  # it names no tags
        self.store.put(BOB, "name", {"name": "Bob"})
        self.erase()
        self.assertNotIn("ann", repr(list(self.cairn.read(category="store"))).lower())
        self.assertEqual([self.store.get(ANN, "likes"), self.store.search(ANN), self.store.list_namespaces()], [None, [], [BOB]])
        for key in ("likes", "new"):
            with self.assertRaisesRegex(CairnError, r"were erased. To use it again, call delete_erased\(\('customers', '1'\)\)"):
                self.store.put(ANN, key, {"name": "Ann"})
        self.store.put(BOB, "likes", {"drink": "milk"})
        for namespace in (ANN, BOB):
            self.store.delete_erased(namespace)
        self.store.put(ANN, "likes", {"drink": "water"})
        self.assertEqual(len(self.store.search(())), 3)

    def test_a_run_that_was_erased_stores_no_first_item(self) -> None:
        def remember(state: MessagesState) -> None:
            if state["messages"][0].content == "I am Ann":
                self.erase()
            self.store.put(ANN, "said", {"text": state["messages"][0].content})

        graph: Any = StateGraph(MessagesState).add_node(remember).add_edge(START, "remember").compile(checkpointer=CairnSaver(self.cairn))
        self.assertRaises(CairnError, graph.invoke, {"messages": [("user", "I am Ann")]}, thread("1", tags="customer:1"), durability="sync")
        self.assertEqual(self.store.search(ANN), [])
        graph.invoke({"messages": [("user", "I am back")]}, thread("2", tags="customer:1"), durability="sync")
        self.assertEqual(contents(self.store.search(ANN)), [(ANN, "said", {"text": "I am back"})])

    def test_an_erased_thread_stops_nobody_who_only_shares_a_tag(self) -> None:
        store = CairnStore(self.cairn, tags=lambda namespace: [f"customer:{namespace[-1]}", "shop:eu"])
        self.cairn.append("langgraph-1", Event("CheckpointSaved", {}, tags=["customer:1", "shop:eu"]))
        self.erase()
        with self.assertRaisesRegex(CairnError, "customer:1 and shop:eu was erased"):
            store.put(ANN, "name", {"name": "Ann"})
        store.put(BOB, "name", {"name": "Bob"})
        self.assertEqual(contents(store.search(())), [(BOB, "name", {"name": "Bob"})])

    def test_an_erasure_between_the_look_and_the_append(self) -> None:
        self.store.put(ANN, "name", {"name": "Ann"})
        append = SinceRead.append

        async def late(*arguments: Any) -> Any:
            self.erase()
            return await append(*arguments)

        with mock.patch.object(SinceRead, "append", late), self.assertRaisesRegex(CairnError, "were erased"):
            self.store.put(ANN, "again", {"name": "Ann"})
        self.assertEqual(self.store.search(ANN), [])

    def test_a_token_needs_only_the_rights_for_the_store(self) -> None:
        options = self.proxy.begin({"secure": True, "rights": {"name": "agents", **{name: ["store-*"] for name in ("read", "append", "delete")}}})
        with NamedTemporaryFile("w") as authority:
            authority.write(options["ca"])
            authority.flush()
            options["ca"] = authority.name
            store = CairnStore(Cairn(**options), tags=lambda namespace: "customer:1")
            self.addCleanup(store.close)
            for namespace in (ANN, BOB):
                store.put(namespace, "name", {})
            store.delete(BOB, "name")
            self.assertEqual(store.list_namespaces(), [ANN])


if __name__ == "__main__":
    unittest.main()
