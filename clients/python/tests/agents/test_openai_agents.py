"""CairnSession with the runner of the OpenAI Agents SDK, a model that needs no network, and a node in memory."""

import asyncio
import itertools
import unittest
import uuid
from collections.abc import AsyncIterator, Awaitable, Callable
from tempfile import NamedTemporaryFile
from typing import Any
from unittest import mock

from agents import Agent, ModelResponse, Runner, RunState, Usage, function_tool, set_tracing_disabled
from agents.memory import SessionABC
from agents.models.interface import Model
from openai.types.responses import Response, ResponseCompletedEvent, ResponseFunctionToolCall, ResponseOutputMessage, ResponseOutputText

from cairn_events import AsyncCairn, CairnError, Event
from cairn_events.errors import ConditionFailed
from cairn_events.openai_agents import CairnSession
from tests.proxy import Proxy

set_tracing_disabled(True)


class Small(Model):
    """Answers with the number of items that it got, after a call of a tool if the user asks for a train."""

    def __init__(self, fails: int = 0, gate: Any = None) -> None:
        self.fails = fails
        self.gate = gate
        self.inputs: list[Any] = []

    async def get_response(self, system_instructions: Any, input: Any, *_: Any, **__: Any) -> ModelResponse:
        self.inputs.append(input)
        if self.gate:
            await self.gate()
        if len(self.inputs) == self.fails:
            raise RuntimeError("the model is tired")
        if "train" in str(input[-1].get("content", "")):
            call = ResponseFunctionToolCall(type="function_call", call_id=uuid.uuid4().hex, name="find_train", arguments='{"to":"Lisbon"}')
            return ModelResponse([call], Usage(), uuid.uuid4().hex)
        text = ResponseOutputText(type="output_text", text=f"answer {len(input)}", annotations=[])
        message = ResponseOutputMessage(id=uuid.uuid4().hex, type="message", role="assistant", status="completed", content=[text])
        return ModelResponse([message], Usage(), uuid.uuid4().hex)

    async def stream_response(self, *arguments: Any, **options: Any) -> AsyncIterator[Any]:
        whole = await self.get_response(*arguments, **options)
        response = Response.model_construct(id=whole.response_id, output=whole.output)
        yield ResponseCompletedEvent(type="response.completed", response=response, sequence_number=0)


@function_tool
def find_train(to: str) -> str:
    return f"9:05 to {to}"


def agent(**options: Any) -> Agent[Any]:
    return Agent("planner", model=Small(**options), tools=[find_train])


def careful() -> Agent[Any]:
    """An agent whose tool needs a person's approval, and returns something else each time."""
    return Agent("planner", model=Small(), tools=[function_tool(lambda to: uuid.uuid4().hex, name_override="find_train", needs_approval=True)])


async def approve(asked: str, session: CairnSession) -> Any:
    """Go on with a run whose state was kept as a text."""
    planner = careful()
    state = await RunState.from_string(planner, asked)
    state.approve(state.get_interruptions()[0])
    return await Runner.run(planner, state, session=session)


def kinds(items: list[Any]) -> list[str]:
    return [one.get("type", one.get("role")) for one in items]


def user(text: Any) -> Any:
    return {"role": "user", "content": text}


class Meeting(SessionABC):
    """A session in which two runs have both looked before one of them goes on."""

    def __init__(self, session: CairnSession, meet: Callable[[], Awaitable[None]]) -> None:
        self.session_id = session.session_id
        self.meet = meet
        self.session = session

    async def get_items(self, limit: int | None = None) -> list[Any]:
        found = await self.session.get_items(limit)
        await self.meet()
        return found

    async def add_items(self, items: list[Any]) -> None:
        await self.session.add_items(items)

    async def pop_item(self) -> Any:
        return await self.session.pop_item()

    async def clear_session(self) -> None:
        await self.session.clear_session()


class WithNode(unittest.IsolatedAsyncioTestCase):
    proxy: Proxy

    @classmethod
    def setUpClass(cls) -> None:
        cls.proxy = Proxy()
        cls.addClassCleanup(cls.proxy.close)

    async def asyncSetUp(self) -> None:
        self.cairn = AsyncCairn(**self.proxy.begin())
        self.addAsyncCleanup(self.cairn.close)

    def session(self, id: str = "7", **options: Any) -> CairnSession:
        return CairnSession(id, self.cairn, **options)

    async def events(self) -> list[Event]:
        return [event async for event in self.cairn.read("openai-7")]

    async def said(self) -> list[str]:
        return [f"{one['who']}{' ' + one['tool'] if 'tool' in one else ''}: {one['text']}"
                for event in await self.events() for one in (event.meta or {}).get("said", [])]


class Sessions(WithNode):
    async def test_a_conversation_goes_on(self) -> None:
        self.assertEqual((await Runner.run(agent(), "A train?", session=self.session())).final_output, "answer 3")
        self.assertEqual((await Runner.run(agent(), "Thanks", session=self.session())).final_output, "answer 5")
        self.assertEqual(await self.said(), ["user: A train?", 'planner find_train: {"to":"Lisbon"}', "tool find_train: 9:05 to Lisbon",
                                             "planner: answer 3", "user: Thanks", "planner: answer 5"])

    async def test_the_second_of_two_runs_is_refused(self) -> None:
        shared = self.session()
        for sessions in ([shared] * 2, [self.session() for _ in range(2)]):
            looked: list[CairnSession] = []
            both = asyncio.Event()

            async def meet() -> None:
                looked.append(shared)
                if len(looked) == 2:
                    both.set()
                await both.wait()

            runs = [Runner.run(agent(), "Hello", session=Meeting(one, meet)) for one in sessions]
            results = await asyncio.gather(*runs, return_exceptions=True)
            refused = [one for one in results if isinstance(one, ConditionFailed)]
            self.assertEqual(len(refused), 1, results)
            self.assertIn("run the agent again", str(refused[0]))
            said = next(one for one in results if not isinstance(one, BaseException)).to_input_list()
            self.assertEqual((await self.session().get_items())[-len(said):], said)

    async def test_items(self) -> None:
        session = self.session()
        self.assertEqual(await session.get_items(), [])
        deep: Any = "deep"
        for _ in range(200):
            deep = [deep]
        items = [user("one"), user("x" * 3_000_000), user("half \ud83d"), {"type": "reasoning", "deep": deep}, user("last")]
        await session.add_items(items)
        for limit in (1, 2, 4, 5, 9):
            self.assertEqual(await self.session().get_items(limit), items[-limit:])
        self.assertEqual([await session.pop_item(), await self.session().pop_item()], [items[4], items[3]])
        self.assertEqual(await self.session().get_items(), items[:3])
        await session.clear_session()
        self.assertEqual(await self.session().get_items(), [])
        self.assertIsNone(await session.pop_item())

    async def test_what_can_not_be_saved_is_refused_before_anything_is_appended(self) -> None:
        await self.session().add_items([user("one")])
        for value in (b"bytes", {1}, object()):
            with self.assertRaisesRegex(TypeError, "session 7 was not changed"):
                await self.session().add_items([user("x" * 3_000_000), user(value)])
        self.assertEqual(len(await self.events()), 1)

    async def test_what_a_person_said_is_found_and_not_written_back_once_it_is_erased(self) -> None:
        await self.session(tags=["customer:1"], correlation_id="order-9", causation_id="placed").add_items([user("I am Ann"), user("x" * 1_500_000)])
        for session in (self.session(), self.session()):  # they name neither
            await session.add_items([user("And you?")])
        events = await self.events()
        self.assertIn("PartSaved", {event.type for event in events})
        self.assertEqual({tuple(event.tags) for event in events}, {("customer:1",)})
        self.assertEqual({event.correlation_id for event in events if event.type == "ItemAdded"}, {"order-9"})

        async def erase() -> None:
            await self.cairn.request("POST", "/v1/erasures", {"tag": "customer:1", "reason": "a test"})
            erased.append(int((await self.cairn.position()).split("@")[0]))
            await other.add_items([user("b")])  # the erasure was about somebody else

        erased: list[int] = []
        other = self.session("8")
        await other.add_items([user("a")])
        await other.get_items()
        with self.assertRaises(ConditionFailed):
            await Runner.run(agent(gate=erase), "Who am I?", session=self.session())
        self.assertEqual([event for event in await self.events() if event.position > erased[0]], [])
        with self.assertRaisesRegex(CairnError, "were erased. To start over, clear it"):
            await self.session().get_items()
        await self.session().clear_session()
        self.assertEqual(await self.session().get_items(), [])

    async def test_a_session_that_is_cleared_keeps_its_tags_and_its_case(self) -> None:
        await self.session(tags="customer:1", correlation_id="order-9").add_items([user("I am Ann")])
        await self.session().clear_session()
        await Runner.run(agent(), "Ann again", session=self.session())
        self.assertEqual({(*event.tags, event.correlation_id) for event in await self.events()}, {("customer:1", "order-9")})

    async def test_a_deleted_session_does_not_come_back(self) -> None:
        async def delete() -> None:
            await self.cairn.delete("openai-7")

        with self.assertRaises(ConditionFailed):
            await Runner.run(agent(gate=delete), "Hello", session=self.session())

    async def test_a_step_that_is_done_again_says_nothing_twice(self) -> None:
        await Runner.run(agent(), "Hello", session=self.session())
        for fails in (1, 2, 0):
            with self.subTest(fails=fails):
                before = len(await self.session().get_items())
                key = f"key {fails}"
                try:
                    await Runner.run(agent(fails=fails), "A train?", session=self.session(key=key))
                except RuntimeError:
                    self.assertTrue(fails)
                model = Small()
                await Runner.run(Agent("planner", model=model, tools=[find_train]), "A train?", session=self.session(key=key))
                self.assertEqual(len(model.inputs[0]), before + 1)
                items: list[Any] = await self.session().get_items()
                self.assertEqual(kinds(items[before:]), ["user", "function_call", "function_call_output", "message"])
        # Others have carried on the session. The question is there once, and what was answered stays.
        before = len(await self.session().get_items())
        await Runner.run(agent(), "A train?", session=self.session(key="key 1"))
        self.assertEqual(len(await self.session().get_items()), before + 3)
        self.assertEqual((await self.said()).count("user: A train?"), 3)

    async def test_a_step_that_is_done_again_keeps_what_it_adds_after_clearing(self) -> None:
        await self.session().add_items([user("Hello")])
        for _ in range(2):
            session = self.session(key="sum up")
            await session.get_items()
            await session.clear_session()
            await session.add_items([user("A summary")])
            self.assertEqual(await self.session().get_items(), [user("A summary")])

    async def test_a_call_that_is_approved_twice_has_one_result(self) -> None:
        for id in ("in turn", "at once"):
            asked = (await Runner.run(careful(), "A train?", session=self.session(id))).to_state().to_string()
            first, second = (approve(asked, self.session(id)) for _ in range(2))
            groups = [[first], [second]] if id == "in turn" else [[first, second]]
            results = [one for group in groups for one in await asyncio.gather(*group, return_exceptions=True)]
            self.assertEqual(sum(isinstance(one, ConditionFailed) for one in results), 1, results)
            self.assertEqual(kinds(await self.session(id).get_items()), ["user", "function_call", "function_call_output", "message"])

    async def test_steps_with_an_approval_and_a_crash_at_each_save(self) -> None:
        append = self.cairn.append
        for crash in itertools.count():  # 0 = after each step
            id, saves = str(crash), 0

            async def save(*arguments: Any, **options: Any) -> Any:
                nonlocal saves
                saves += 1
                if saves == crash:
                    raise InterruptedError
                return await append(*arguments, **options)

            async def step(attempt: Callable[[], Awaitable[Any]]) -> Any:
                try:
                    result = await attempt()
                except InterruptedError:
                    return await attempt()
                return result if crash else await attempt()

            with mock.patch.object(self.cairn, "append", save):
                asked = await step(lambda: Runner.run(careful(), "A train?", session=self.session(id, key="ask")))
                done = await step(lambda: approve(asked.to_state().to_string(), self.session(id, key="act")))
            items = await self.session(id).get_items()
            self.assertEqual(kinds(items), ["user", "function_call", "function_call_output", "message"], crash)
            self.assertEqual(items[1:], done.to_input_list()[1:], "the session has what the last attempt said")
            if saves < crash:
                break
        self.assertGreater(crash, 3)
        # Others have carried on the session, so the result can't be replaced. It stays the only one.
        await Runner.run(agent(), "Thanks", session=self.session(id))
        await approve(asked.to_state().to_string(), self.session(id, key="act"))
        self.assertEqual(kinds(await self.session(id).get_items()).count("function_call_output"), 1)

    async def test_a_session_of_javascript_is_named_and_never_cleared(self) -> None:
        await self.cairn.append("openai-7", Event("ItemAdded", {"item": user("Hello")}))
        for use in (self.session().get_items, self.session().pop_item):
            with self.assertRaisesRegex(CairnError, "JavaScript.* another id") as caught:
                await use()
            self.assertNotIn("clear", str(caught.exception))

    async def test_a_token_needs_only_the_rights_for_the_sessions(self) -> None:
        options = self.proxy.begin({"secure": True, "rights": {"name": "agents", "read": ["openai-*"], "append": ["openai-*"]}})
        with NamedTemporaryFile("w") as authority:
            authority.write(options["ca"])
            authority.flush()
            options["ca"] = authority.name
            async with AsyncCairn(**options) as cairn:
                for n in (1, 3):
                    self.assertEqual((await Runner.run(agent(), "Hello", session=CairnSession("7", cairn))).final_output, f"answer {n}")


if __name__ == "__main__":
    unittest.main()
