"""CairnSaver with graphs, and a node in memory. scripts/python.sh runs this where LangGraph is."""

import asyncio
import operator
import random
import subprocess
import sys
import threading
import unittest
from collections.abc import Callable, Coroutine
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from dataclasses import dataclass, make_dataclass
from datetime import datetime, timedelta, timezone
from tempfile import NamedTemporaryFile
from typing import Annotated, Any, TypedDict

from langchain_core.messages import AIMessage, HumanMessage, ToolMessage
from langgraph.checkpoint.base import Checkpoint, empty_checkpoint
from langgraph.func import entrypoint, task
from langgraph.graph import END, START, MessagesState, StateGraph
from langgraph.types import Command, Send, interrupt

from cairn_events import AsyncCairn, Cairn, CairnError, Event, ProcessTest
from cairn_events.errors import ConditionFailed, NotFound
from cairn_events.langgraph import CairnSaver, thread
from tests.proxy import Proxy

T = thread("t")


class Steps(TypedDict, total=False):
    done: Annotated[list[str], operator.add]
    value: Any


def chat(saver: CairnSaver, answer: Callable[[], Any] | None = None) -> Any:
    """A graph in which a model answers."""
    def model(state: MessagesState) -> Any:
        text = answer() if answer else f"answer {len(state['messages'])}"
        return {"messages": [AIMessage(text, response_metadata={"model_name": "small"})]}

    return StateGraph(MessagesState).add_node("model", model).add_edge(START, "model").compile(checkpointer=saver)


def asking(saver: CairnSaver | None) -> Any:
    """A graph that asks a person."""
    return (StateGraph(Steps).add_node("ask", lambda state: {"done": [interrupt("Shall I book?")]}).add_node("book", lambda state: {"done": ["booked"]})
            .add_edge(START, "ask").add_edge("ask", "book").compile(checkpointer=saver))


def say(text: str) -> Any:
    return {"messages": [{"role": "user", "content": text}]}


def texts(state: Any) -> list[str]:
    return [str(message.content) for message in state["messages"]]


def large() -> str:
    """A text that is too large for one event, also when it is packed."""
    return random.Random(1).randbytes(1_000_000).hex()


def together(*calls: Callable[[], Any]) -> list[Any]:
    """Return what calls return at the same time, or that they were refused."""
    def one(call: Callable[[], Any]) -> Any:
        try:
            return call()
        except ConditionFailed as error:
            return error

    with ThreadPoolExecutor(len(calls)) as pool:
        return list(pool.map(one, calls))


class Meeting(CairnSaver):
    """Two runs have both looked before one of them goes on."""

    gate = threading.Barrier(2)

    def get_tuple(self, config: Any) -> Any:
        found = super().get_tuple(config)
        if not config["configurable"].get("checkpoint_ns"):
            self.gate.wait(20)
        return found


class WithNode(unittest.TestCase):
    proxy: Proxy

    @classmethod
    def setUpClass(cls) -> None:
        cls.proxy = Proxy()
        cls.addClassCleanup(cls.proxy.close)

    def setUp(self) -> None:
        self.begin()

    def begin(self) -> None:
        self.options = self.proxy.begin()
        self.cairn = Cairn(**self.options)
        self.addCleanup(self.cairn.close)
        self.saver = CairnSaver(self.cairn)

    def events(self) -> list[Event]:
        return list(self.cairn.read("langgraph-t"))

    def said(self) -> list[str]:
        return [f"{one['who']}{' ' + one['tool'] if 'tool' in one else ''}: {one['text']}"
                for event in self.events() for one in (event.meta or {}).get("said", [])]

    def erase(self, **what: Any) -> None:
        self.cairn.request("POST", "/v1/erasures", {**what, "reason": "a test"})


class Threads(WithNode):
    def test_a_conversation_goes_on_in_another_program(self) -> None:
        for n, durability in enumerate(("sync", "async", "exit")):
            state = chat(CairnSaver(self.cairn)).invoke(say(f"Hello {n}"), T, durability=durability)
            self.assertEqual(len(state["messages"]), 2 * n + 2)
        self.assertEqual(self.said(), ["user: Hello 0", "assistant: answer 1", "user: Hello 1", "assistant: answer 3", "user: Hello 2", "assistant: answer 5"])
        answer = next(one for event in self.events() for one in (event.meta or {})["said"] if one["who"] == "assistant")
        self.assertEqual(answer["model"], "small")
        self.assertIn("duration", answer)

    def test_tools(self) -> None:
        def model(state: MessagesState) -> Any:
            if state["messages"][-1].type == "tool":
                return {"messages": [AIMessage("Take the 9:05.")]}
            return {"messages": [AIMessage("", tool_calls=[{"name": "find", "args": {"to": "Lisbon"}, "id": "1"}])]}

        graph: Any = (
            StateGraph(MessagesState).add_node("model", model).add_edge(START, "model").add_edge("tool", "model")
            .add_node("tool", lambda state: {"messages": [ToolMessage("9:05", name="find", tool_call_id="1")]})
            .add_conditional_edges("model", lambda state: "tool" if state["messages"][-1].tool_calls else END).compile(checkpointer=self.saver))
        graph.invoke(say("A train?"), T)
        self.assertEqual(self.said(), ["user: A train?", 'assistant find: {"to":"Lisbon"}', "tool find: 9:05", "assistant: Take the 9:05."])

    def test_a_person_answers(self) -> None:
        self.assertEqual(asking(self.saver).invoke({"done": ["asked"]}, T)["__interrupt__"][0].value, "Shall I book?")
        graph = asking(CairnSaver(self.cairn))
        self.assertEqual(graph.get_state(T).next, ("ask",))
        self.assertEqual(graph.invoke(Command(resume="yes"), T)["done"], ["asked", "yes", "booked"])
        self.assertEqual(self.said(), ["assistant: Shall I book?", "user: yes"])

    def test_an_earlier_checkpoint(self) -> None:
        graph = chat(self.saver)
        graph.invoke(say("one"), T)
        graph.invoke(say("two"), T)
        early = next(one for one in graph.get_state_history(T) if one.values and texts(one.values) == ["one", "answer 1"])
        self.assertEqual(texts(graph.invoke(say("three"), early.config)), ["one", "answer 1", "three", "answer 3"])
        self.assertEqual(texts(graph.get_state(T).values), ["one", "answer 1", "three", "answer 3"])
        changed = graph.update_state(early.config, {"messages": [HumanMessage("really?")]}, as_node="__start__")
        self.assertEqual(texts(graph.invoke(None, changed)), ["one", "answer 1", "really?", "answer 3"])
        copied = graph.update_state(early.config, None, as_node="__copy__")
        self.assertEqual(texts(graph.get_state(copied).values), ["one", "answer 1"])
        self.assertEqual(len(list(graph.get_state_history(T, limit=3))), 3)

    def test_graphs_in_graphs(self) -> None:
        for keeps in (None, True):
            with self.subTest(checkpointer=keeps):
                self.begin()
                inner: Any = (StateGraph(Steps).add_node("ask", lambda state: {"done": [interrupt("Sure?")]}).add_node("note", lambda state: {"done": ["noted"]})
                              .add_edge(START, "ask").add_edge("ask", "note").compile(checkpointer=keeps))
                graph: Any = (StateGraph(Steps).add_node("inner", lambda state: {"done": inner.invoke({"done": []})["done"]}).add_edge(START, "inner")
                              .compile(checkpointer=self.saver))
                for answer in ("yes", "no"):
                    self.assertIn("__interrupt__", graph.invoke({"done": ["begun"]}, T))
                    self.assertEqual(graph.get_state(T, subgraphs=True).tasks[0].interrupts[0].value, "Sure?")
                    self.assertEqual(graph.invoke(Command(resume=answer), T)["done"][-2:], [answer, "noted"])
                self.assertEqual(self.said(), ["assistant: Sure?", "user: yes", "assistant: Sure?", "user: no"])

    def test_functions(self) -> None:
        """LangGraph's other way to write a graph."""
        calls: list[int] = []

        @task
        def double(n: int) -> int:
            calls.append(n)
            return 2 * n

        @entrypoint(checkpointer=self.saver)
        def flow(n: int, previous: Any = None) -> Any:
            doubled = [one.result() for one in [double(n), double(n + 1)]]
            return entrypoint.final(value=[*doubled, interrupt("Sure?"), previous], save=n)

        for n, answer, previous in ((1, "yes", None), (5, "no", 1)):
            flow.invoke(n, T)
            self.assertEqual(flow.invoke(Command(resume=answer), T), [2 * n, 2 * n + 2, answer, previous])
        self.assertEqual(sorted(calls), [1, 2, 5, 6])

    def test_what_was_done_is_kept_if_a_node_fails(self) -> None:
        calls: list[int] = []

        def part(state: Any) -> Any:
            calls.append(state["n"])
            if calls.count(7) == 1 and state["n"] == 7:
                raise RuntimeError("the model is tired")
            return {"done": [str(state["n"])]}

        graph: Any = (
            StateGraph(Steps).add_node("plan", lambda state: {}).add_node("part", part).add_edge(START, "plan")
            .add_conditional_edges("plan", lambda state: [Send("part", {"n": n}) for n in range(20)], ["part"]).compile(checkpointer=self.saver))
        with self.assertRaisesRegex(RuntimeError, "tired"):
            graph.invoke({"done": []}, T)
        done = len(calls) - 1
        self.assertEqual(graph.invoke(None, T)["done"], [str(n) for n in range(20)])
        self.assertLess(len(calls), 21 + done)

    def test_lists(self) -> None:
        graph = chat(self.saver)
        for id in ("t", "other"):
            graph.invoke(say("Hello"), thread(id))
        every = list(self.saver.list(T))
        ids = [one.checkpoint["id"] for one in every]
        self.assertEqual([one.metadata["step"] for one in every], [1, 0, -1])
        self.assertEqual([one.parent_config["configurable"]["checkpoint_id"] for one in every if one.parent_config], ids[1:])
        for wanted, given in ((ids[:2], {"limit": 2}), (ids[1:], {"before": every[0].config}), (ids[2:], {"filter": {"source": "input"}}),
                              (ids[1:2], {"filter": {"source": "loop"}, "before": every[0].config, "limit": 1}), ([], {"limit": 0})):
            with self.subTest(given):
                arguments: Any = given
                self.assertEqual([one.checkpoint["id"] for one in self.saver.list(T, **arguments)], wanted)
        self.assertEqual([one.checkpoint["id"] for one in self.saver.list(every[1].config)], ids[1:2])
        self.assertEqual(len(list(self.saver.list(None, limit=5))), 5)

    def test_odd_names(self) -> None:
        for name in ("a b/c?d#e%", "é" * 400, "line\nend", "..", "7"):
            with self.subTest(name):
                for n in (2, 4):
                    self.assertEqual(len(chat(CairnSaver(self.cairn)).invoke(say("Hello"), thread(name))["messages"]), n)

    def test_a_program_that_is_killed_goes_on_where_it_was(self) -> None:
        command = [sys.executable, __file__, self.options["nodes"][0]]
        first = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        assert first.stdout
        with first.stdout:
            self.assertEqual([first.stdout.readline(), first.stdout.readline()], ["one\n", "two\n"])
            first.kill()
            first.wait()
        again = subprocess.run([*command, "again"], stdout=subprocess.PIPE, text=True, check=True)
        self.assertEqual(again.stdout.split(), ["two", "three"])

    def test_a_token_needs_only_the_rights_for_the_threads(self) -> None:
        rights = {name: ["langgraph-*"] for name in ("read", "append", "delete")}
        options = self.proxy.begin({"secure": True, "rights": {"name": "agents", **rights}})
        with NamedTemporaryFile("w") as authority:
            authority.write(options["ca"])
            authority.flush()
            options["ca"] = authority.name
            saver = CairnSaver(Cairn(**options))
            self.addCleanup(saver.close)
            for n in (2, 4):
                self.assertEqual(len(chat(saver).invoke(say("Hello"), T)["messages"]), n)
            self.assertEqual(len(list(saver.list(None))), 6)
            saver.delete_thread("t")


class Values(WithNode):
    def test_values(self) -> None:
        for value in ({"role": "cook", "content": "soup"}, ["user", "Ann"], b"bytes", datetime.now(timezone.utc), large(), "x" * 5_000_000,
                      {"deep": [[[[1.5, None, True]]]]}, 2**60, set("abcdefghij"), Train("9:05")):
            with self.subTest(str(value)[:30]):
                self.begin()
                graph: Any = StateGraph(Steps).add_node("one", lambda state: {"done": ["one"]}).add_edge(START, "one").compile(checkpointer=self.saver)
                graph.invoke({"value": value}, T)
                self.assertEqual(graph.get_state(T).values["value"], value)
                self.assertEqual(self.said(), [])

    def test_what_could_not_be_read_again_is_refused(self) -> None:
        def graph(value: Any) -> Any:
            return (StateGraph(Steps).add_node("one", lambda state: {"value": value}).add_node("two", lambda state: {"done": ["two"]})
                    .add_edge(START, "one").add_edge("one", "two").compile(checkpointer=CairnSaver(self.cairn)))

        graph("good").invoke({"done": []}, T)
        for value in (lambda: 1, [object()], {"deep": [make_dataclass("Local", ["n"])(1)]}, 2**70):
            with self.subTest(str(value)):
                with self.assertRaisesRegex(TypeError, "the state has a value that can't be"):
                    graph(value).invoke({"done": []}, T)
                self.assertEqual(graph("good").get_state(T).values["value"], "good")
                with self.assertRaisesRegex(TypeError, "the state has a value that can't be"):
                    graph("good").invoke({"value": [large(), value]}, thread("new"))
                self.assertRaises(NotFound, lambda: list(self.cairn.read("langgraph-new")))


class Overtaken(WithNode):
    def test_the_second_of_two_runs_is_refused(self) -> None:
        for begun in (False, True):
            for one_saver in (False, True):
                with self.subTest(begun=begun, one_saver=one_saver):
                    self.begin()
                    if begun:
                        chat(self.saver).invoke(say("Hello"), T)
                    first = Meeting(self.cairn)
                    graphs = [chat(first), chat(first if one_saver else Meeting(self.cairn))]
                    results = together(*(lambda graph=graph, i=i: texts(graph.invoke(say(str(i)), T)) for i, graph in enumerate(graphs)))
                    refused = [one for one in results if isinstance(one, ConditionFailed)]
                    self.assertEqual(len(refused), 1, results)
                    self.assertIn("invoke the graph again", str(refused[0]))
                    self.assertIn(texts(chat(self.saver).get_state(T).values), results)

    def test_only_one_answer_counts(self) -> None:
        for nested in (False, True):
            with self.subTest(nested=nested):
                self.begin()

                def build(saver: CairnSaver) -> Any:
                    return StateGraph(Steps).add_node("inner", asking(None)).add_edge(START, "inner").compile(checkpointer=saver) if nested else asking(saver)

                build(self.saver).invoke({"done": []}, T)
                graphs = [build(Meeting(self.cairn)) for _ in range(2)]
                results = together(*(lambda graph=graph, text=text: graph.invoke(Command(resume=text), T)["done"] for graph, text in zip(graphs, ["yes", "no"])))
                won = [one for one in results if isinstance(one, list)]
                self.assertLessEqual(len(won), 1, results)  # those of a graph in a graph may both be refused
                done = won[0] if won else build(self.saver).invoke(None, T)["done"]
                self.assertIn(done, (["yes", "booked"], ["no", "booked"]))
                self.assertEqual(build(self.saver).get_state(T).values["done"], done)

    def test_a_deleted_thread_does_not_come_back(self) -> None:
        for nested in (False, True):
            for other in (self.saver, CairnSaver(self.cairn)):
                with self.subTest(nested=nested, same=other is self.saver):
                    step = StateGraph(Steps).add_node("step", lambda state: other.delete_thread("t")).add_edge(START, "step")
                    graph: Any = step.compile(checkpointer=self.saver)
                    if nested:
                        graph = StateGraph(Steps).add_node("inner", step.compile()).add_edge(START, "inner").compile(checkpointer=self.saver)
                    self.assertRaises(ConditionFailed, graph.invoke, {"done": []}, T, durability="sync")
                    self.assertRaises(NotFound, self.events)


class Erasures(WithNode):
    def test_a_thread_keeps_its_tags_and_its_case(self) -> None:
        about = thread("t", tags=["customer:1"], correlation_id="order-9", causation_id="order-placed")
        chat(self.saver).invoke(say(large()), about)
        chat(CairnSaver(self.cairn)).invoke(say("And now?"), T)
        events = self.events()
        self.assertEqual({event.type for event in events}, {"CheckpointSaved", "WritesSaved", "PartSaved"})
        self.assertTrue(all("customer:1" in event.tags for event in events))
        self.assertEqual({event.correlation_id for event in events if event.correlation_id}, {"order-9"})
        self.assertEqual([event for event in events if event.type == "CheckpointSaved"][-1].correlation_id, "order-9")
        self.assertIn("order-placed", {event.causation_id for event in events})

    def test_a_run_can_not_write_back_what_was_erased(self) -> None:
        for durability in ("sync", "async", "exit"):
            for nested in (False, True):
                with self.subTest(durability=durability, nested=nested):
                    self.begin()
                    others = chat(CairnSaver(self.cairn))
                    erased: list[int] = []

                    def step(state: Steps) -> Steps:
                        if state["done"][-1] == "again":
                            self.erase(tag="customer:1")
                            erased.append(int(self.cairn.position().split("@")[0]))
                            others.invoke(say("Hello"), thread("other"))  # it is about another thread
                        return {"done": [f"{state['value']}!"]}

                    steps = (StateGraph(Steps).add_node("one", step).add_node("two", lambda state: {"value": state["value"]})
                             .add_edge(START, "one").add_edge("one", "two"))
                    graph: Any = steps.compile(checkpointer=self.saver)
                    if nested:
                        graph = StateGraph(Steps).add_node("inner", steps.compile()).add_edge(START, "inner").compile(checkpointer=self.saver)
                    graph.invoke({"value": "Ann", "done": ["first"]}, thread("t", tags="customer:1"))
                    self.assertRaises(ConditionFailed, graph.invoke, {"done": ["again"]}, T, durability=durability)
                    self.assertEqual([event.type for event in self.events() if event.position > erased[0]], [])
                    self.assertEqual(len(others.get_state(thread("other")).values["messages"]), 2)

    def test_a_thread_that_has_lost_something_never_looks_new(self) -> None:
        def cut() -> None:
            self.cairn.delete("langgraph-t", before=self.events()[-1].version)

        def part() -> None:
            self.erase(positions=[event.position for event in self.events() if event.type == "PartSaved"][-1:])

        for damage in (cut, part, lambda: self.erase(stream="langgraph-t")):
            with self.subTest(damage):
                self.begin()
                chat(self.saver).invoke(say(large()), T)
                damage()
                for saver in (self.saver, CairnSaver(self.cairn)):
                    with self.assertRaisesRegex(CairnError, r"thread t can't be loaded: .* delete the whole thread: delete_thread\('t'\)"):
                        chat(saver).invoke(say("Who am I?"), T)
                self.saver.delete_thread("t")
                self.assertEqual(len(chat(self.saver).invoke(say("Who am I?"), T)["messages"]), 2)

    def test_a_thread_of_javascript_is_named_and_never_deleted(self) -> None:
        chat(self.saver).invoke(say("Hello"), thread("mine"))
        head: dict[str, Any] = {"thread": "t", "namespace": "", "checkpoint": "1", "from": {}}
        values: list[dict[str, Any]] = [{"value": {"checkpoint": {}, "metadata": {}}}, {"parts": {"id": "1", "count": 1}, "format": "json"}]
        for value in values:
            self.cairn.append("langgraph-t", Event("CheckpointSaved", head | value, tags=["namespace:", "checkpoint:1"]))
            with self.assertRaisesRegex(CairnError, "LangGraph.js.* another thread_id") as caught:
                chat(self.saver).invoke(say("Hello"), T)
            self.assertNotIn("delete", str(caught.exception))
        self.assertEqual({one.config["configurable"]["thread_id"] for one in self.saver.list(None)}, {"mine"})


class Processes(WithNode):
    def test_a_step_that_is_done_again_says_nothing_twice(self) -> None:
        """The worker crashes after the graph has answered, or the model fails."""
        for fails in (False, True):
            with self.subTest(fails=fails):
                self.begin()
                calls: list[str] = []

                def model() -> str:
                    calls.append("model")
                    if fails and len(calls) == 1:
                        raise RuntimeError("the model is tired")
                    return f"answer {len(calls)}"

                def answer(step: Any) -> Any:
                    saver = CairnSaver(self.cairn)
                    return {"text": chat(saver, model).invoke(*saver.once(say("A train?"), T, step.key))["messages"][-1].text}

                test = ProcessTest("trip", lambda p: p.do("Answered", answer), key="trip", begins="TripAsked", crash=lambda step: not fails)
                with self.assertRaisesRegex(Exception, "the model is tired") if fails else nullcontext():
                    test.append(Event("TripAsked", tags=["trip:1"]))
                test.advance(timedelta(minutes=1))
                said = f"answer {1 + fails}"
                self.assertEqual([event.data for event in test.read("trip-1") if event.type == "Answered"], [{"text": said}])
                self.assertEqual(self.said(), ["user: A train?", f"assistant: {said}"])


class Async(WithNode):
    def run_async(self, run: Callable[[], Coroutine[Any, Any, None]]) -> None:
        async def whole() -> None:
            await run()
            await self.saver.aclose()

        asyncio.run(whole())

    def test_one_saver_in_several_event_loops(self) -> None:
        graph = chat(self.saver)
        for n in (2, 4):
            self.assertEqual(len(asyncio.run(graph.ainvoke(say("Hello"), T))["messages"]), n)
        self.assertEqual(len(graph.invoke(say("Hello"), T)["messages"]), 6)

    def test_streams_and_many_threads(self) -> None:
        async def run() -> None:
            async with AsyncCairn(**self.options) as cairn:
                graph = chat(CairnSaver(cairn))
                modes = {mode async for mode, _ in graph.astream(say("Hello"), T, stream_mode=["values", "messages", "checkpoints"])}
                self.assertEqual(modes, {"values", "messages", "checkpoints"})
                for n in (2, 4):
                    states = await asyncio.gather(*(graph.ainvoke(say("Hello"), thread(str(i))) for i in range(20)))
                    self.assertEqual({len(state["messages"]) for state in states}, {n})

        self.run_async(run)

    def test_the_second_run_is_refused(self) -> None:
        async def run() -> None:
            all_have_looked = asyncio.Event()
            looked: list[Any] = []

            class Together(CairnSaver):
                async def aget_tuple(self, config: Any) -> Any:
                    found = await super().aget_tuple(config)
                    looked.append(found)
                    if len(looked) == 5:
                        all_have_looked.set()
                    await all_have_looked.wait()
                    return found

            graph = chat(Together(self.cairn))
            results = await asyncio.gather(*(graph.ainvoke(say(str(i)), T) for i in range(5)), return_exceptions=True)
            self.assertEqual(sum(isinstance(one, ConditionFailed) for one in results), 4, results)
            self.assertEqual(len((await chat(self.saver).aget_state(T)).values["messages"]), 2)

        self.run_async(run)

    def test_a_run_that_is_cancelled_holds_up_no_other(self) -> None:
        async def run() -> None:
            begun = asyncio.Event()

            async def model(state: MessagesState) -> Any:
                if not begun.is_set():
                    begun.set()
                    await asyncio.Event().wait()
                return {"messages": [AIMessage("answer")]}

            graph: Any = StateGraph(MessagesState).add_node("model", model).add_edge(START, "model").compile(checkpointer=self.saver)
            first = asyncio.ensure_future(graph.ainvoke(say("one"), T))
            await begun.wait()
            first.cancel()
            await asyncio.wait([first])
            self.assertEqual(texts(await asyncio.wait_for(graph.ainvoke(say("two"), T), 10))[-2:], ["two", "answer"])

        self.run_async(run)

    def test_values_are_saved_as_they_were_at_the_call(self) -> None:
        async def run() -> None:
            saver = self.saver
            seats = ["1A"]
            first = await saver.aput(T, empty_checkpoint(), {}, {})
            second: Checkpoint = {**empty_checkpoint(), "channel_values": {"seats": seats}, "channel_versions": {"seats": 1}}
            saving = asyncio.gather(saver.aput_writes(first, [("other", 1)], "a"), saver.aput_writes(first, [("seats", seats)], "b"),
                                    saver.aput(first, second, {}, {"seats": 1}))
            await asyncio.sleep(0)  # all have begun, and two wait for their turn
            seats.append("1B")
            await saving
            new, old = [one async for one in saver.alist(T)]
            self.assertEqual(new.checkpoint["channel_values"], {"seats": ["1A"]})
            self.assertEqual(old.pending_writes, [("a", "other", 1), ("b", "seats", ["1A"])])

        self.run_async(run)

    def test_a_change_in_place_is_made_once_with_durability_sync(self) -> None:
        def book(state: Steps) -> Steps:
            seats: Any = state.get("value")
            seats.append("1A")
            interrupt("Shall I book?")
            return {"value": seats}

        async def run() -> None:
            saver = self.saver
            graph: Any = StateGraph(Steps).add_node("book", book).add_edge(START, "book").compile(checkpointer=saver)
            await graph.ainvoke({"value": []}, T, durability="sync")
            self.assertEqual((await graph.ainvoke(Command(resume="yes"), T, durability="sync"))["value"], ["1A"])

        self.run_async(run)


@dataclass
class Train:
    time: str


def be_killed(node: str, again: bool) -> None:
    def step(name: str) -> Any:
        def run(state: Steps) -> Steps:
            print(name, flush=True)
            if name == "two" and not again:
                threading.Event().wait()
            return {"done": [name]}
        return run

    graph: Any = (StateGraph(Steps).add_node("one", step("one")).add_node("two", step("two")).add_node("three", step("three"))
                  .add_edge(START, "one").add_edge("one", "two").add_edge("two", "three").compile(checkpointer=CairnSaver(Cairn(node))))
    graph.invoke(None if again else {"done": []}, T, durability="sync")


if __name__ == "__main__":
    if len(sys.argv) == 1:
        unittest.main()
    be_killed(sys.argv[1], len(sys.argv) > 2)
