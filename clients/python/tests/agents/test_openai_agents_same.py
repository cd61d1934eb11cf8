"""CairnSession does what the SDK's SQLiteSession does, also inside the SDK's wrappers. AGENTS_SEED draws other cases."""

import asyncio
import json
import os
import random
import unittest
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from types import SimpleNamespace
from typing import Any
from unittest import mock

from agents import Agent, OpenAIResponsesCompactionSession, Runner, SQLiteSession, function_tool, trace
from agents.extensions.memory.encrypt_session import EncryptedSession
from cairn_events import CairnError, Event
from cairn_events.errors import ConditionFailed
from tests.agents.test_openai_agents import Small, WithNode, agent, kinds, user

SEED = int(os.environ.get("AGENTS_SEED", "1"))
LEAVES: list[Any] = [None, True, 0, -0.0, 0.1, 1e22, 2**70, float("nan"), float("inf"), "", "Ann", "é\0\n", "half \ud83d", (), {}]
FIELDS: dict[Any, list[Any]] = {
    "type": ["message", "function_call", "function_call_output", "input_text", "reasoning"], "role": ["user", "assistant", "tool"],
    "call_id": ["1", "2"], "content": [], "output": [], "name": [], "arguments": [], "text": [], "parts": [], 7: [],
}


@dataclass
class Destination:
    to: str


def draw(chance: random.Random, depth: int = 3) -> Any:
    """Return JSON that often looks like an item, but has fields too few or of other types."""
    kind = chance.random()
    if not depth or kind < 0.2:
        return chance.choice(LEAVES)
    if kind < 0.35:
        return [draw(chance, depth - 1) for _ in range(chance.randrange(3))]
    return {name: chance.choice(usual) if usual and chance.random() < 0.8 else draw(chance, depth - 1)
            for name, usual in FIELDS.items() if chance.random() < (0.7 if usual else 0.3)}


def draw_call(chance: random.Random) -> tuple[str, list[Any]]:
    name = chance.choices(["add_items", "get_items", "pop_item", "clear_session"], [8, 6, 3, 1])[0]
    if name == "add_items":
        return name, [[draw(chance) for _ in range(chance.randrange(4))]]
    return name, [chance.choice([None, None, -1, 0, 1, 3, 2**31 - 1])] if name == "get_items" else []


async def result(session: Any, name: str, arguments: list[Any]) -> str:
    """Return what a call returns as a text, in which NaN equals itself and 1.0 is not 1."""
    return json.dumps(await getattr(session, name)(*arguments))


def gist(items: list[Any]) -> list[Any]:
    """Return items without the ids that the model draws."""
    return [{name: value for name, value in item.items() if name not in ("id", "call_id")} for item in items]


def compacting(session: Any, meanwhile: Callable[[], Awaitable[Any]] | None = None) -> Any:
    """Return the SDK's wrapper. After each run, it replaces the items by one that has all that the user has said."""
    async def compact(model: str, input: list[Any]) -> Any:
        if meanwhile:
            await meanwhile()
        return SimpleNamespace(output=[user(" + ".join(item["content"] for item in input if item.get("role") == "user"))])

    client: Any = SimpleNamespace(responses=SimpleNamespace(compact=compact))
    return OpenAIResponsesCompactionSession("7", session, client=client, compaction_mode="input", should_trigger_compaction=lambda _: True)


def encrypting(session: Any) -> Any:
    return EncryptedSession("7", session, "a key for tests", ttl=3600)


async def run(planner: Agent[Any], text: str, session: Any, streamed: bool = False) -> None:
    if not streamed:
        await Runner.run(planner, text, session=session)
        return
    async for _ in Runner.run_streamed(planner, text, session=session).stream_events():
        pass


class Same(WithNode):
    async def asyncSetUp(self) -> None:
        await super().asyncSetUp()
        asyncio.get_running_loop().set_debug(False)  # debug mode would dominate the run time

    def model(self) -> SQLiteSession:
        model = SQLiteSession("7")
        self.addCleanup(model.close)
        return model

    async def test_random_calls(self) -> None:
        chance, model, sessions = random.Random(SEED), self.model(), [self.session(), self.session()]
        for n in range(250):
            call = draw_call(chance)
            self.assertEqual(await result(chance.choice(sessions), *call), await result(model, *call), (SEED, n, call))

    async def test_random_calls_in_steps_that_are_done_again(self) -> None:
        """Earlier attempts stop anywhere, and some do other things. The session is as if only the last one had run."""
        chance, model = random.Random(SEED), self.model()
        for step in range(25):
            calls = [draw_call(chance) for _ in range(4)]
            for _ in range(chance.randrange(3)):
                session = self.session(key=str(step))
                for call in calls[:chance.randrange(5)] if chance.random() < 0.7 else [draw_call(chance), draw_call(chance)]:
                    await result(session, *call)
            session = self.session(key=str(step))
            for call in [*calls, ("add_items", [[user(f"end of {step}")]])]:
                self.assertEqual(await result(session, *call), await result(model, *call), (SEED, step, call))
            self.assertEqual(await result(self.session(), "get_items", []), await result(model, "get_items", []), (SEED, step))

    async def test_runs_in_the_wrappers(self) -> None:
        wrappers: list[Callable[[Any], Any]] = [lambda one: one, compacting, encrypting, lambda one: compacting(encrypting(one))]
        for n, wrap in enumerate(wrappers):
            for attempts in (1, 2):
                with self.subTest(wrapper=n, attempts=attempts):
                    id, model = f"{n} {attempts}", self.model()
                    for turn, text in enumerate(("Hello", "A train?", "Thanks")):
                        await run(agent(), text, wrap(model), streamed=turn == n % 3)
                        for _ in range(attempts):
                            await run(agent(), text, wrap(self.session(id, key=text if attempts > 1 else "")), streamed=turn == n % 3)
                        self.assertEqual(gist(await wrap(self.session(id)).get_items()), gist(await wrap(model).get_items()))

    async def test_what_is_encrypted_is_not_said(self) -> None:
        await run(agent(), "I am Ann", encrypting(self.session()))
        self.assertEqual([event.meta for event in await self.events()], [{"said": []}] * 2)

    async def test_one_user_is_never_overtaken(self) -> None:
        async def chat(session: Any, other: Any) -> list[Any]:
            async def note(to: str) -> str:
                await session.get_items()
                await asyncio.gather(*(session.add_items([user("a note")]) for _ in range(3)))
                return "noted"

            helper = agent().as_tool("find_train", "Helps.", session=session, parameters=Destination)
            for streamed in (False, True):
                await session.get_items()
                await run(agent(), "Hello", session, streamed)
                await session.add_items([user("after a run")])
                for tool in (function_tool(note, name_override="find_train"), helper):
                    await run(Agent("planner", model=Small(), tools=[tool]), "A train?", session, streamed)
                with trace("several runs"):
                    for one in (session, other, session):
                        await run(agent(), "Hello", one, streamed)
                    await session.add_items([user("in a trace")])

            waits, added = asyncio.Event(), asyncio.Event()

            async def think() -> None:
                waits.set()
                await added.wait()

            running = asyncio.ensure_future(run(agent(gate=think), "Hello", session))
            await waits.wait()
            await session.add_items([user("while the model thinks")])
            added.set()
            await running
            return gist(await other.get_items())

        model = self.model()
        self.assertEqual(await chat(self.session(), self.session()), await chat(model, model))

    async def test_a_program_that_only_adds_begins_a_deleted_session_anew(self) -> None:
        session = self.session()
        await session.add_items([user("old")])
        await self.cairn.delete("openai-7")
        await session.add_items([user("new")])
        self.assertEqual(await session.get_items(), [user("new")])

    async def test_a_run_is_overtaken_also_if_its_session_is_read_meanwhile(self) -> None:
        for streamed in (False, True):
            session = self.session(str(streamed))

            async def other(session: Any = session) -> None:
                await self.session(session.session_id).add_items([user("from elsewhere")])
                await session.get_items()

            with self.assertRaises(ConditionFailed):
                await run(agent(gate=other), "Hello", session, streamed)

    async def test_a_compaction_drops_nothing_that_it_does_not_know(self) -> None:
        async def other() -> None:
            await self.session().add_items([user("from elsewhere")])
            await session.get_items()  # newer SDK versions reread the session during compaction

        for streamed in (False, True):
            session = self.session()
            await session.clear_session()
            with self.assertRaises(ConditionFailed):
                await run(agent(), "Hello", compacting(session, other), streamed)
            self.assertEqual(kinds(await self.session().get_items()), ["user", "message", "user"])

    async def test_nobody_keeps_out_the_summary_of_a_compaction(self) -> None:
        session = self.session()
        clear = session.clear_session

        async def clear_and_add() -> None:
            await clear()
            await self.session().add_items([user("from elsewhere")])

        with mock.patch.object(session, "clear_session", clear_and_add):
            await run(agent(), "Hello", compacting(session))
        self.assertEqual(await self.session().get_items(), [user("from elsewhere"), user("Hello")])

    async def test_a_step_that_crashes_in_a_compaction_loses_nothing(self) -> None:
        await run(agent(), "Hello", self.session())
        session = self.session(key="thanks")
        clear = session.clear_session

        async def crash() -> None:
            await clear()
            raise InterruptedError

        with mock.patch.object(session, "clear_session", crash), self.assertRaises(InterruptedError):
            await run(agent(), "Thanks", compacting(session))
        await run(agent(), "Thanks", compacting(self.session(key="thanks")))
        self.assertEqual(await self.session().get_items(), [user("Hello + Thanks")])
        self.assertEqual((await self.said()).count("user: Hello"), 1)

    async def test_neither_a_compaction_nor_a_step_writes_back_what_was_erased(self) -> None:
        async def erase() -> None:
            await self.cairn.request("POST", "/v1/erasures", {"positions": [(await self.events())[0].position], "reason": "a test"})

        await self.session().add_items([user("I am Ann")])
        with self.assertRaises(ConditionFailed):
            await run(agent(), "Hello", compacting(self.session(), erase))
        await self.cairn.delete("openai-7")

        await self.session().add_items([user("I am Ann")])
        await self.session(key="forget").clear_session()
        again = self.session(key="forget")
        self.assertEqual(await again.get_items(), [user("I am Ann")])
        await erase()
        with self.assertRaises(ConditionFailed):
            await again.add_items([user("Hello")])
        with self.assertRaisesRegex(CairnError, "were erased"):
            await again.get_items()

    async def test_a_step_takes_back_nothing_of_others(self) -> None:
        await self.session(key="step").add_items([user("first attempt")])
        again = self.session(key="step")
        await again.get_items()
        await self.session().add_items([user("from elsewhere")])
        with self.assertRaises(ConditionFailed):
            await again.add_items([user("second attempt")])
        self.assertEqual(await self.session().get_items(), [user("first attempt"), user("from elsewhere")])

    async def test_what_release_0_4_has_stored(self) -> None:
        def added(text: str, **more: str) -> Event:
            return Event("ItemAdded", {"form": "responses", "item": user(text), **more})

        await self.cairn.append("openai-7", [added("a"), Event("SessionCleared"), added("b"), added("c"), Event("ItemsRemoved", {"count": 1}), added("d", key="step")])
        self.assertEqual(await self.session().get_items(), [user("b"), user("d")])
        await self.session(key="step").add_items([user("e")])
        self.assertEqual(await self.session().get_items(), [user("b"), user("e")])


if __name__ == "__main__":
    unittest.main()
