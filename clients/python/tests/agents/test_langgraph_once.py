"""Runs of LangGraph in steps of a process, whose worker crashes."""

import asyncio
import itertools
import time
import unittest
from collections.abc import Callable
from typing import Any
from unittest import mock

from langchain_core.messages import AIMessage
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.types import Command, interrupt

from cairn_events import Cairn, CairnError
from cairn_events._erasures import SinceRead
from cairn_events._langgraph_turn import Way
from cairn_events.errors import ConditionFailed
from cairn_events.langgraph import CairnSaver, thread
from tests.proxy import Proxy

HELLO = {"messages": [("user", "Hello")]}


class Crash(Exception):
    pass


def says(text: str) -> dict[str, Any]:
    return {"messages": [AIMessage(text)]}


def desk(saver: CairnSaver) -> Any:
    """A graph in a graph asks three questions. Two of them are in one node, and have the same id."""
    inner = (StateGraph(MessagesState).add_node("two", lambda state: says(f"{interrupt('Who?')} {interrupt('Why?')}"))
             .add_node("one", lambda state: says(interrupt("Sure?") + "!")).add_edge(START, "two").add_edge("two", "one").compile())
    return (StateGraph(MessagesState).add_node("greet", lambda state: says("Welcome")).add_node("inner", inner).add_node("pay", lambda state: says("Paid"))
            .add_edge(START, "greet").add_edge("greet", "inner").add_edge("inner", "pay").compile(checkpointer=saver))


def pair(saver: CairnSaver) -> Any:
    """Two nodes ask at the same time, and one of them asks again."""
    return (StateGraph(MessagesState).add_node("a", lambda state: says(f"{interrupt('Who?')} {interrupt('Sure?')}"))
            .add_node("b", lambda state: says(interrupt("Why?") + "!")).add_edge(START, "a").add_edge(START, "b").compile(checkpointer=saver))


ANSWERS = {"Who?": "Ann", "Why?": "broken", "Sure?": "yes"}


class Once(unittest.TestCase):
    proxy: Proxy

    @classmethod
    def setUpClass(cls) -> None:
        cls.proxy = Proxy()
        cls.addClassCleanup(cls.proxy.close)

    def setUp(self) -> None:
        self.cairn = Cairn(**self.proxy.begin())
        self.addCleanup(self.cairn.close)

    def said(self, id: str) -> list[str]:
        return [one["text"] for event in self.cairn.read(f"langgraph-{id}") for one in (event.meta or {}).get("said", [])]

    def converse(self, build: Callable[[CairnSaver], Any], id: str, crash: int) -> tuple[list[str], bool]:
        """Answer all questions, each time in a step. The worker crashes before the save with this number; 0 = after each step.
        Return the messages, and whether it has crashed."""
        saves, dead, append = 0, False, SinceRead.append

        async def save(*arguments: Any) -> Any:
            nonlocal saves, dead
            saves += 1
            dead = dead or saves == crash
            if dead:
                raise Crash
            return await append(*arguments)

        def attempt(input: Any, key: str) -> Any:
            nonlocal dead
            dead, saver = False, CairnSaver(self.cairn)
            return build(saver).invoke(*saver.once(input, thread(id), key), durability="sync")

        input: Any = HELLO
        with mock.patch.object(SinceRead, "append", save):
            for key in "1234":
                try:
                    state = attempt(input, key)
                    if crash == 0:
                        raise Crash
                except Crash:
                    state = attempt(input, key)
                if "__interrupt__" not in state:
                    break
                input = Command(resume={question.id: ANSWERS[question.value] for question in state["__interrupt__"]})
        return [message.content for message in state["messages"]], saves >= crash

    def test_a_crash_at_each_save(self) -> None:
        for crash in itertools.count():
            id = str(crash)
            messages, crashed = self.converse(desk, id, crash)
            self.assertEqual(messages, ["Hello", "Welcome", "Ann broken", "yes!", "Paid"], id)
            self.assertEqual(self.said(id), ["Hello", "Welcome", "Who?", "Ann", "Why?", "broken", "Ann broken", "Sure?", "yes", "yes!", "Paid"], id)
            if not crashed:
                break
        self.assertGreater(crash, 15)

    def test_a_crash_at_each_save_of_questions_side_by_side(self) -> None:
        for crash in itertools.count():
            messages, crashed = self.converse(pair, str(crash), crash)
            self.assertEqual(messages, ["Hello", "Ann yes", "broken!"], crash)
            self.assertCountEqual(self.said(str(crash)), [*messages, *ANSWERS, *ANSWERS.values()], crash)
            if not crashed:
                break
        self.assertGreater(crash, 7)

    def test_an_answer_precedes_its_reply_when_its_thread_starts_late(self) -> None:
        put_writes = CairnSaver.put_writes

        def late(saver: CairnSaver, config: Any, writes: Any, task_id: str, task_path: str = "") -> None:
            time.sleep(0.05)
            put_writes(saver, config, writes, task_id, task_path)

        with mock.patch.object(CairnSaver, "put_writes", late):
            self.converse(desk, "t", -1)
        self.assertEqual(self.said("t"), ["Hello", "Welcome", "Who?", "Ann", "Why?", "broken", "Ann broken", "Sure?", "yes", "yes!", "Paid"])

    def test_no_checkpoint_waits_for_writes_that_never_arrive(self) -> None:
        wait = Way.wait

        async def checked(way: Way, future: Any, timeout: float | None = None) -> None:
            await wait(way, future, 30)
            self.assertTrue(future.done())

        with mock.patch.object(Way, "wait", checked):
            for build, durability in itertools.product((desk, pair), ("sync", "async", "exit")):
                graph, config = build(CairnSaver(self.cairn)), thread(build.__name__ + durability)
                graph.invoke(HELLO, config, durability=durability)
                state = graph.invoke(HELLO, config, durability=durability)  # new input abandons the questions
                for _ in ANSWERS:
                    question = state["__interrupt__"][-1]
                    state = graph.invoke(Command(resume={question.id: ANSWERS[question.value]}), config, durability=durability)
                self.assertNotIn("__interrupt__", state)

    def test_an_answer_must_name_its_question(self) -> None:
        commands: list[Command[str]] = [Command(resume="yes"), Command(resume={"ok": True}), Command(resume={"0" * 32: "yes"}, goto="pay")]
        for command in commands:
            with self.assertRaisesRegex(ValueError, r"by their ids: Command\(resume="):
                CairnSaver(self.cairn).once(command, thread("t"), "key")

    def test_an_earlier_attempt_that_still_runs(self) -> None:
        async def run() -> None:
            saver = CairnSaver(self.cairn)
            late = await saver.aonce(HELLO, thread("t"), "key")
            await desk(saver).ainvoke(*await saver.aonce(HELLO, thread("t"), "key"))
            with self.assertRaises(ConditionFailed):
                await desk(saver).ainvoke(*late)
            await saver.aclose()

        asyncio.run(run())
        self.assertEqual(self.said("t"), ["Hello", "Welcome", "Who?"])

    def test_the_answer_of_another_run_is_never_taken(self) -> None:
        saver = CairnSaver(self.cairn)
        desk(saver).invoke(*saver.once(HELLO, thread("t"), "key"))
        desk(CairnSaver(self.cairn)).invoke(HELLO, thread("t"))
        with self.assertRaisesRegex(CairnError, "another run has modified thread t since. Give each workflow a thread of its own"):
            saver.once(HELLO, thread("t"), "key")


if __name__ == "__main__":
    unittest.main()
