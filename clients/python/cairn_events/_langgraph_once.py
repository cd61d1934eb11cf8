"""A run of LangGraph in a step of a process, which may be done again."""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Sequence
from typing import Any, cast

from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.serde.types import INTERRUPT, RESUME
from langgraph.types import Command

from ._agents import collect
from ._event import Event
from ._langgraph_said import listed
from ._langgraph_save import Saves
from ._langgraph_thread import ATTEMPT, SAVED, WRITTEN, Attempt, Thread, place_of, tag
from ._langgraph_turn import Way
from .errors import CairnError


class Steps(Saves):
    async def _once(self, way: Way, input: Any, config: RunnableConfig, key: str) -> tuple[Any, RunnableConfig]:
        """Return what is left of an input after the earlier attempts of a step, and the config of this attempt."""
        place = place_of(config)
        if not key or place.get("thread_id") is None:
            raise ValueError("once needs a thread, and the key of the step: once(input, thread(…), step.key)")
        thread, answers = self._thread(place["thread_id"]), _answers_in(input)
        seen = await self._last_change(way, thread)
        attempt = Attempt(tag("once", key), seen)
        marked: RunnableConfig = {**config, "configurable": place | {ATTEMPT: attempt}}
        own = await collect(way.client.query({"items": [{"types": [SAVED, WRITTEN], "tags": [attempt.tag]}], "streams": [thread.stream]}, raw=True))
        if not own:
            return input, marked
        if own[-1].position < seen:
            error = CairnError(f"the step cannot be retried, because another run has modified thread {thread.id} since. "
                               "Give each workflow a thread of its own")
            error.code = "thread-shared"
            raise error
        # A checkpoint of the outermost graph has the input, or all that the answers have led to.
        if any(event.type == SAVED and tag("namespace", "") in event.tags for event in own):
            return None, marked
        if answers is None:
            return input, marked
        taken = await self._answered(way, thread, own, attempt.tag)
        left = {id: answer for id, answer in answers.items() if id not in taken}
        return dataclasses.replace(input, resume=left) if left else None, marked

    async def _answered(self, way: Way, thread: Thread, own: Sequence[Event], step: str) -> set[str]:
        """Return the ids of the questions whose tasks have taken an answer in an attempt of the step."""
        ids: set[str] = set()
        for place in {one for event in own for one in event.tags if one.startswith("writes:")}:
            events = await collect(way.client.query({"items": [{"tags": [place]}], "streams": [thread.stream]}, raw=True))
            asked: dict[str, set[str]] = {}
            for event in (one for one in events if one.type == WRITTEN):
                value = self._value(thread, event, events)
                questions = asked.setdefault(value["task"], set())
                for channel, _, written in value["writes"]:
                    if channel == INTERRUPT and step not in event.tags:
                        questions.update(question.id for question in listed(written))
                    if channel == RESUME and step in event.tags:
                        ids |= questions
        return ids


def _answers_in(input: Any) -> dict[str, Any] | None:
    """Return the answers of a Command, by the ids of their questions; None = the input is no Command. LangGraph keeps an answer
    without an id, and would give it to the next question after a crash."""
    command: Any = input  # type checkers disagree about what a Command has
    if not isinstance(input, Command):
        return None
    resume: Any = command.resume
    answers = cast("dict[str, Any]", resume) if isinstance(resume, dict) else {}
    if not answers or not all(re.fullmatch("[0-9a-f]{32}", str(id)) for id in answers) or command.update is not None or command.goto:
        raise ValueError("in a step, a Command may only answer questions by their ids: Command(resume={question.id: answer})")
    return answers
