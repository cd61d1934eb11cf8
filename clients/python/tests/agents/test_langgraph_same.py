"""CairnSaver does what LangGraph's InMemorySaver does. AGENTS_SEED draws other cases."""

import asyncio
import logging
import operator
import os
import random
import sys
import unittest
import warnings
from collections import deque
from dataclasses import dataclass, make_dataclass
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from enum import Enum
from pathlib import Path
from typing import Annotated, Any, NamedTuple, TypedDict
from unittest import mock
from uuid import UUID

from cairn_events import CairnError
from cairn_events.langgraph import CairnSaver, thread
from langchain_core.messages import AIMessage, ChatMessage, HumanMessage, ToolMessage
from langgraph.checkpoint.base import empty_checkpoint
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.checkpoint.serde.encrypted import EncryptedSerializer
from langgraph.graph import START, StateGraph
from langgraph.types import Command, Send, interrupt
from pydantic import BaseModel
from tests.agents.test_langgraph import T, WithNode, asking, chat, large, say

SEED = int(os.environ.get("AGENTS_SEED", "1"))
logging.getLogger("langgraph.checkpoint.serde.jsonplus").setLevel(logging.ERROR)  # it warns about each class that the tests define


class Cart(BaseModel):
    total: float = 0
    note: Any = None


@dataclass
class Order:
    id: int
    note: Any


class Stop(NamedTuple):
    name: Any


class Colour(Enum):
    RED = 1


class Mirror:
    """A cipher for tests."""

    def encrypt(self, plaintext: bytes) -> tuple[str, bytes]:
        return "mirror", plaintext[::-1]

    def decrypt(self, ciphername: str, ciphertext: bytes) -> bytes:
        return ciphertext[::-1]


class State(TypedDict, total=False):
    done: Annotated[list[Any], operator.add]
    value: Any
    other: Any


def edited(message: Any, **fields: Any) -> Any:
    """Return a message that a program has changed. Nothing checks the fields then."""
    return message.model_copy(update=fields)


LEAVES: list[Any] = [
    None, True, 0, -0.0, 2**63, float("nan"), "", "é\0", b"\xff", Decimal("1.10"), UUID(int=7), Path("a/b"), Colour.RED, date(2026, 2, 1), timedelta(1),
    datetime(2026, 2, 1, tzinfo=timezone.utc), {1, 2}, frozenset([3]), Cart(), ValueError("no"), ("user", "Hello"),
    {"role": "tool", "content": "9:05"}, {"role": "user", "content": None}, {"role": "assistant", "content": "", "tool_calls": [{}]},
    {"role": "user", "content": "Hello", "name": 7}, HumanMessage([{"type": "image", "url": "x"}], id="1"), ChatMessage(content="Hello", role="cook", id="2"),
    ToolMessage("9:05", tool_call_id="1", artifact=b"\0", id="3"), edited(AIMessage("", id="4"), tool_calls=[{"name": "find", "args": {"n": 1}, "id": "1"}]),
    edited(AIMessage("", id="5"), tool_calls=[{"args": None}]), edited(AIMessage("", id="6"), content=None), edited(HumanMessage("", id="7"), name=7),
]


def draw(chance: random.Random, depth: int = 2) -> Any:
    if not depth or chance.random() < 0.4:
        return chance.choice(LEAVES)
    a, b = draw(chance, depth - 1), draw(chance, depth - 1)
    return chance.choice([[a, b], (a, b), {"a": a, 7: b}, deque([a]), Order(1, a), Stop(a), Cart(note=chance.choice([None, 1, "a"]))])


def keeper(saver: Any) -> Any:
    return StateGraph(State).add_node("keep", lambda state: {"other": state["value"]}).add_edge(START, "keep").compile(checkpointer=saver)


def desk(saver: Any) -> Any:
    """A graph with tasks at the same time, and with a graph in it that asks a person."""
    inner: Any = StateGraph(State).add_node("ask", lambda state: {"other": interrupt(state.get("value"))}).add_edge(START, "ask").compile()
    graph: Any = StateGraph(State)
    graph.add_node("part", lambda n: {"done": [n]}).add_node("inner", lambda state: {"other": inner.invoke({"value": state.get("value")})["other"]})
    graph.add_conditional_edges(START, lambda state: [Send("part", n) for n in range(2)], ["part"]).add_edge("part", "inner")
    return graph.compile(checkpointer=saver)


def shown(state: Any) -> str:
    """Return a state without its ids, as a text in which NaN equals itself and 1.0 is not 1."""
    metadata = state.metadata or {}
    return repr([sorted(state.values.items()), state.next, [one.value for one in state.interrupts], metadata.get("step"), metadata.get("source")])


def walk(saver: Any, config: Any, channel: str) -> dict[str, Any]:
    """Return the history of a DeltaChannel as LangGraph 1.2 gets it from a saver without a method for that."""
    found: dict[str, Any] = {"writes": []}
    parent = saver.get_tuple(config).parent_config
    while parent and "seed" not in found:
        one = saver.get_tuple(parent)
        found["writes"][:0] = [write for write in one.pending_writes if write[1] == channel]
        if channel in one.checkpoint["channel_values"]:
            found["seed"] = one.checkpoint["channel_values"][channel]
        parent = one.parent_config
    return found


class Same(WithNode):
    def setUp(self) -> None:
        super().setUp()
        warnings.filterwarnings("ignore", "Pydantic serializer warnings")  # caused by messages that the tests modify

    def test_values(self) -> None:
        chance = random.Random(SEED)
        for n, value in enumerate([*LEAVES, *(draw(chance) for _ in range(25))]):
            with self.subTest(seed=SEED, value=value):
                model = InMemorySaver()
                for saver in (model, self.saver):
                    keeper(saver).invoke({"value": value}, thread(str(n)), durability="exit" if n % 3 else "sync")
                self.assertEqual(shown(keeper(CairnSaver(self.cairn)).get_state(thread(str(n)))), shown(keeper(model).get_state(thread(str(n)))))

    def test_random_calls(self) -> None:
        def call(saver: Any, chance: random.Random) -> list[str]:
            graph, config, value = desk(saver), thread(chance.choice("ab")), draw(chance)
            durability = chance.choice(["sync", "async", "exit"])
            history = list(graph.get_state_history(config, limit=5))
            earlier = chance.choice(history).config if history else config
            match chance.choice(["ask", "ask", "answer", "answer", "go back", "change", "delete"]) if history else "ask":
                case "ask":
                    graph.invoke({"value": value}, config, durability=durability)
                case "answer":
                    graph.invoke(Command(resume=[value]), config, durability=durability)
                case "go back":
                    graph.invoke(None, earlier, durability=durability)
                case "change":
                    graph.update_state(earlier, {"value": value}, as_node="part")
                case _:
                    saver.delete_thread(config["configurable"]["thread_id"])
            wish: Any = chance.choice([{}, {"filter": {"source": "loop"}}, {"before": earlier if history else None}])
            return [shown(state) for state in [graph.get_state(config), *graph.get_state_history(config, limit=3, **wish)]]

        model = InMemorySaver()
        for n in range(30):
            saver = self.saver if n % 3 else CairnSaver(self.cairn)
            self.assertEqual(call(saver, random.Random(f"{SEED} {n}")), call(model, random.Random(f"{SEED} {n}")), (SEED, n))

    def test_the_history_of_channels_in_a_thread_with_forks(self) -> None:
        chance, model = random.Random(SEED), InMemorySaver()
        configs: list[Any] = [{"configurable": {"thread_id": "t", "checkpoint_ns": "inner:1"}}]
        for n in range(1, 25):
            values = {channel: [n] for channel in "ab" if chance.random() < 0.2}
            checkpoint: Any = {**empty_checkpoint(), "channel_values": values, "channel_versions": dict.fromkeys(values, n)}
            parent = chance.choice(configs[1:][-3:] or configs)
            writes = [(chance.choice("abc"), large() if n == 2 and not i else [n, i]) for i in range(3)]
            for saver in (model, self.saver):
                config = saver.put(parent, checkpoint, {}, checkpoint["channel_versions"])
                saver.put_writes(config, writes[:2], "one")
                saver.put_writes(config, writes[2:], "two")
            configs.append(config)
        for config in configs[::3]:
            wanted = {channel: walk(model, config, channel) for channel in "abc"}
            self.assertEqual(CairnSaver(self.cairn).get_delta_channel_history(config=config, channels=[*"abc"]), wanted, SEED)

        async def newest() -> Any:
            try:
                return await self.saver.aget_delta_channel_history(config=configs[0], channels=["a"])
            finally:
                await self.saver.aclose()

        self.assertEqual(asyncio.run(newest()), {"a": walk(model, configs[0], "a")})
        with mock.patch.object(self.saver._blocking.client, "query", wraps=self.saver._blocking.client.query) as query:
            self.saver.get_delta_channel_history(config=configs[-1], channels=["c"])
        self.assertEqual(query.call_count, 1)
        self.cairn.delete("langgraph-t", before=2)
        with self.assertRaisesRegex(CairnError, "an earlier checkpoint was deleted"):
            self.saver.get_delta_channel_history(config=configs[-1], channels=["c"])

    def test_a_run_may_look_at_earlier_checkpoints(self) -> None:
        """LangGraph 1.2 does that for a DeltaChannel, each time that it has loaded a checkpoint."""
        class Looking(CairnSaver):
            def get_tuple(self, config: Any) -> Any:
                found = super().get_tuple(config)
                if found:
                    self.get_delta_channel_history(config=found.config, channels=["delta"])
                return found

        graph: Any = StateGraph(State).add_node("inner", asking(None)).add_edge(START, "inner").compile(checkpointer=Looking(self.cairn))
        graph.invoke({"done": []}, T)
        self.assertEqual(graph.invoke(Command(resume="yes"), T)["done"], ["yes", "booked"])

    def test_writes_may_come_before_their_checkpoint(self) -> None:
        """LangGraph 1.2 saves a checkpoint only when the writes to a DeltaChannel are done, even those for that checkpoint."""
        checkpoint, found = empty_checkpoint(), []
        for saver in (InMemorySaver(), self.saver):
            config: Any = {"configurable": {"thread_id": "t", "checkpoint_ns": ""}}
            self.assertIsNone(saver.get_tuple(config))
            for task in ("one", "two"):
                saver.put_writes({"configurable": {**config["configurable"], "checkpoint_id": checkpoint["id"]}}, [("delta", task)], task)
            loaded = saver.get_tuple(saver.put(config, checkpoint, {}, {}))
            found.append(loaded and loaded.pending_writes)
        self.assertEqual(found, [[("one", "delta", "one"), ("two", "delta", "two")]] * 2)

    def test_an_object_whose_class_has_changed_is_named(self) -> None:
        for serde in (None, EncryptedSerializer(Mirror())):
            self.begin()
            graph = keeper(CairnSaver(self.cairn, serde=serde))
            graph.invoke({"value": Stop([Order(1, "tea")]), "done": ["kept"]}, T)
            with mock.patch.object(sys.modules[__name__], "Order", make_dataclass("Order", ["id"])):
                self.assertWarnsRegex(RuntimeWarning, r"thread t has an object of \S+\.Order that LangGraph reads as None", graph.get_state, T)
            self.assertEqual(graph.get_state(T).values["value"], Stop([Order(1, "tea")]))
            graph.invoke({"value": "new"}, T)
            with mock.patch.object(sys.modules[__name__], "Order", None), warnings.catch_warnings():
                warnings.simplefilter("error", RuntimeWarning)
                self.assertEqual(graph.get_state(T).values, {"value": "new", "other": "new", "done": ["kept"]})

    def test_what_is_encrypted_is_not_said(self) -> None:
        for n in (2, 4):
            self.assertEqual(len(chat(CairnSaver(self.cairn, serde=EncryptedSerializer(Mirror()))).invoke(say("I am Ann"), T)["messages"]), n)
        self.assertEqual(self.said(), [])


if __name__ == "__main__":
    unittest.main()
