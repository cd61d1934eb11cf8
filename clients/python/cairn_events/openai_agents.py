"""A session for the OpenAI Agents SDK: from cairn_events.openai_agents import CairnSession. It needs the package openai-agents."""

from __future__ import annotations

import asyncio
import json
import time
import weakref
from collections.abc import Sequence
from contextlib import aclosing, suppress
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any

from agents import TResponseInputItem
from agents.memory import SessionABC
from agents.memory.session_settings import SessionSettings

from ._agents import PART, append_parts, as_tags, duration, joined, overtaken, said_in
from ._client import AsyncCairn
from ._erasures import SinceRead
from ._event import Event, new_id
from ._json import encode
from ._openai_agents_items import FORM, approved, canonical, fits, has_result, plain, result_of
from ._openai_agents_said import current_agent, said_by
from .errors import CairnError, ConditionFailed, NotFound
from .types import Condition

__all__ = ["CairnSession"]

_ADDED, _REMOVED, _CLEARED = "ItemAdded", "ItemsRemoved", "SessionCleared"
# An append may have 2 MiB. Items that are too large for it go in parts before it.
_MOST_BYTES = 2_000_000


class _Run:
    """Tells runs apart, also those of one session. The runner has tasks of its own, which inherit it."""

    def __init__(self, task: asyncio.Task[Any] | None) -> None:
        self.task = task and weakref.ref(task)


_run: ContextVar[_Run | None] = ContextVar("cairn_run", default=None)


@dataclass(slots=True)
class _History:
    """The last items of a session as they were read."""

    added: list[Event] = field(default_factory=list[Event])
    pieces: list[Event] = field(default_factory=list[Event])
    version: int = 0
    """0 = there is no stream."""
    position: int = 0


class CairnSession(SessionABC):
    """Keeps the history of a conversation in Cairn: session 7 is the stream openai-7, unless category says otherwise. Each item is an
    event.

    If two runs carry on one session at the same time, the second gets a ConditionFailed: it has not seen what the first one has added.
    Run the agent again. An agent that another one uses as a tool needs a session of its own.

    All events have the tags, such as customer:4001, from then on, so an erasure by a person's tag finds them. correlation_id is the case
    that the conversation belongs to. The session keeps both. causation_id is the event that made the agent begin.

    key is step.key, if the agent runs in a step of a process. When the step is done again, the agent begins with what was there before
    the first time, and what it says then replaces what it has said, unless another run has carried on the session. Make a new session
    for each attempt.

    A token needs the rights to read and append to openai-*.
    """

    session_settings: SessionSettings | None = None

    def __init__(self, session_id: str | None = None, cairn: AsyncCairn | None = None, *, category: str = "openai", tags: str | Sequence[str] = (),
                 correlation_id: str = "", causation_id: str = "", key: str = "") -> None:
        if session_id == "":
            raise ValueError("the id of a session can't be '': is a variable empty?")
        self.session_id = session_id or new_id()
        self._cairn = cairn or AsyncCairn()
        self._since_read = SinceRead(self._cairn)
        self._stream = f"{category}-{self.session_id}"
        self._tags = as_tags(tags)
        self._case = correlation_id
        self._cause = causation_id
        self._key = key
        self._earlier: list[Any] | None = None
        """What an earlier attempt of the step has added and this one has not repeated yet; None = nobody has looked."""
        self._is_past = False
        """Another run has carried on the session since. So what the earlier attempt has added stays."""
        self._seen: weakref.WeakKeyDictionary[_Run, int] = weakref.WeakKeyDictionary()
        """The newest event that a run knows."""
        self._asked: int | None = 0
        """So many items were asked for last; None = all."""
        self._looked = False
        self._since = time.monotonic()
        self._tools: dict[str, str] = {}

    async def get_items(self, limit: int | None = None) -> list[TResponseInputItem]:
        if limit is None and self.session_settings:
            limit = self.session_settings.limit
        items = await self._look(limit)
        self._since = time.monotonic()
        return items

    async def _look(self, limit: int | None) -> list[TResponseInputItem]:
        """Return the last items, and note that the run knows them."""
        looks = bool(self._key) and self._earlier is None
        history = await self._last(None if limit is None or looks else limit + self._hidden)
        items = self._items(history)
        if looks:
            own = [event.data.get("key") == self._key for event in history.added]
            self._earlier = [item for item, is_own in zip(items, own) if is_own]
            self._is_past = True in own and False in own[own.index(True):]
        run, task = _run.get(), asyncio.current_task()
        if not run or not run.task or run.task() is not task:
            run = _Run(task)
            _run.set(run)
        self._seen[run] = history.position
        self._asked = limit
        items = items[:len(items) - self._hidden]
        return items if limit is None else items[max(len(items) - limit, 0):]

    async def add_items(self, items: list[TResponseInputItem]) -> None:
        if not self._looked:
            await self._last(1)  # the session keeps its tags and its case
        try:
            given = [plain(item) for item in items]
        except (TypeError, ValueError) as error:
            raise TypeError(f"session {self.session_id} stays as it was: an item can't be saved: {error}") from error
        history = await self._look_again() if approved(given) else []
        earlier = self._earlier or []
        same = 0
        while same < min(len(earlier), len(given)) and self._repeats(earlier[same], given[same]):
            same += 1
        if any(has_result(history, call) for call in approved(given[same:])):
            raise self._overtaken()
        if same < len(given):
            added = await self._added(given[same:])
            await self._append([*_removing(len(earlier) - same if self._hidden else 0), *added], self._alone())
        elif self._earlier:
            self._earlier = earlier[same:]

    async def _look_again(self) -> list[TResponseInputItem]:
        """Return all items. A run that goes on after an approval has its history from its state, and somebody else may have approved
        the same call. If the run has looked before, its model has not seen what came since."""
        run = _run.get()
        seen = self._seen.get(run) if run else None
        items = await self._look(None)
        if seen is not None and (run := _run.get()):
            self._seen[run] = seen
        return items

    def _repeats(self, earlier: Any, item: Any) -> bool:
        """Tell whether an earlier attempt of the step has added an item. A result that can't be replaced any more stays the only one."""
        return canonical(earlier) == canonical(item) or self._is_past and result_of(item) is not None and result_of(earlier) == result_of(item)

    async def pop_item(self) -> TResponseInputItem | None:
        while True:
            history = await self._last(1 + self._hidden)
            items = self._items(history)
            if len(items) <= self._hidden:
                return None
            try:
                await self._append(_removing(1 + self._hidden), [{"stream": self._stream, "version": history.version}], history.position)
            except ConditionFailed:
                continue  # somebody was faster: look again
            last: TResponseInputItem = items[0]
            return last

    async def clear_session(self) -> None:
        with suppress(NotFound):  # the session keeps its tags and its case, also if its items can't be loaded
            async for event in self._cairn.read(self._stream, descending=True, raw=True, limit=1):
                self._learn(event)
        appended = await self._cairn.append(self._stream, Event(_CLEARED, tags=self._tags, correlation_id=self._case))
        self._note(appended["last_position"])
        self._earlier = self._earlier and []

    @property
    def _hidden(self) -> int:
        """So many of the last items are not shown, because an earlier attempt of the step has added them."""
        return 0 if self._is_past else len(self._earlier or ())

    def _alone(self) -> list[Condition]:
        """Return the conditions that nobody else has changed the session since the run has looked."""
        run = _run.get()
        seen = self._seen.get(run) if run else None
        if seen is None:
            return []
        exists: list[Condition] = [{"stream": self._stream, "exists": True}] if seen else []  # nothing of a deleted session may come back
        return [*exists, {"query": {"items": [{"types": [_ADDED, _REMOVED, _CLEARED]}], "streams": [self._stream]}, "after": seen}]

    async def _append(self, events: Sequence[Event], conditions: Sequence[Condition], known: int | None = None) -> None:
        """Append events. known is the position up to which they were decided, if that is not what the run has seen."""
        for event in events:
            event.tags, event.correlation_id, event.causation_id = self._tags, self._case or self._stream, self._cause
        position = await self._append_one(events, conditions)
        run = _run.get()
        if known is None or run and self._seen.get(run, 0) >= known:
            self._note(position)
        self._earlier = self._earlier and []

    async def _append_one(self, events: Event | Sequence[Event], conditions: Sequence[Condition]) -> int:
        try:
            return await self._since_read.append(self._cairn, self._stream, events, conditions, self._unerased)
        except ConditionFailed as refusal:
            raise self._overtaken(refusal) from refusal

    def _note(self, position: int) -> None:
        if run := _run.get():
            self._seen[run] = position
        self._since = time.monotonic()

    async def _unerased(self) -> None:
        """Raise an error if something was erased that an agent has read here."""
        if self._asked == 0:
            return
        try:
            self._items(await self._last(None if self._asked is None else self._asked + self._hidden))
        except CairnError as error:
            raise self._overtaken() if error.code == "session-lost" else error

    async def _added(self, items: Sequence[Any]) -> list[Event]:
        """Return the events that add items."""
        said = said_by(items, self._tools, current_agent())
        answers = [one for some in said for one in some if one["who"] not in ("user", "system", "developer")]
        if len(answers) == 1:
            answers[0]["duration"] = duration(time.monotonic() - self._since)
        metas = [said_in(some, _MOST_BYTES // 4 // len(items)) for some in said]
        each = 300 + 2 * len(self._stream.encode()) + len(encode([self._tags, self._case, self._cause, self._key]).encode())
        left = _MOST_BYTES - each * len(items) - len(encode(metas).encode())
        if left < 0:
            raise ValueError(f"{len(items)} items are too many for one append to session {self.session_id}: add fewer at once")
        events: list[Event] = []
        for item, meta in zip(items, metas):
            size = len(encode(item).encode(errors="replace"))
            data: dict[str, Any] = {"form": FORM} | ({"key": self._key} if self._key else {})
            if size <= left and fits(item):
                left -= size
                data["item"] = item
            else:
                conditions = self._alone()
                data["parts"] = await append_parts(lambda part: self._append_one(part, conditions), json.dumps(item).encode(), self._tags)
            events.append(Event(_ADDED, data, meta=meta))
        return events

    async def _last(self, limit: int | None, most: int | None = None) -> _History:
        """Return the last items. It reads backwards, no further than is needed."""
        if limit is not None and most is None:
            most = 2 * limit + 10
        history = _History()
        read = removed = missing = 0
        whole = False
        try:
            async with aclosing(self._cairn.read(self._stream, descending=True, raw=True, limit=most or None)) as events:
                async for event in events:
                    read += 1
                    history.version = history.version or event.version
                    history.position = history.position or event.position
                    self._learn(event)
                    if event.type == PART:
                        history.pieces.insert(0, event)
                        missing -= any((event.meta or {}).get("of") == one.data.get("parts", {}).get("id") for one in history.added)
                    elif event.type == _CLEARED:
                        whole = True
                    elif event.erased:
                        raise self._lost(f"the data of the event at position {event.position} were erased")
                    elif event.type == _REMOVED:
                        removed += event.data["count"]
                    elif event.type == _ADDED and "form" not in event.data:
                        raise self._foreign()
                    elif event.type == _ADDED and removed:
                        removed -= 1
                    elif event.type == _ADDED and (limit is None or len(history.added) < limit):
                        history.added.insert(0, event)
                        missing += event.data.get("parts", {}).get("count", 0)
                    if whole or limit is not None and len(history.added) >= limit and missing <= 0:
                        whole = True
                        break
        except NotFound:
            pass
        self._looked = True
        return history if whole or not most or read < most else await self._last(limit, 0)

    def _learn(self, event: Event) -> None:
        self._tags = [*dict.fromkeys([*self._tags, *event.tags])]
        if not self._case and event.correlation_id != self._stream:
            self._case = event.correlation_id

    def _items(self, history: _History) -> list[Any]:
        items: list[Any] = []
        for event in history.added:
            text = joined(event.data["parts"], history.pieces) if "parts" in event.data else None
            if text is None and "item" not in event.data:
                raise self._lost("parts of an item were erased or deleted")
            item = plain(event.data["item"]) if text is None else json.loads(text)
            items.append(item)
            if item.get("type") == "function_call":
                self._tools[item["call_id"]] = item["name"]
        return items

    def _overtaken(self, refusal: ConditionFailed | None = None) -> ConditionFailed:
        return overtaken(f"session {self.session_id}", "run the agent again", refusal)

    def _lost(self, why: str) -> CairnError:
        error = CairnError(f"session {self.session_id} can't be loaded: {why}. To begin it anew, clear it: clear_session()")
        error.code = "session-lost"
        return error

    def _foreign(self) -> CairnError:
        error = CairnError(f"session {self.session_id} is one of OpenAI Agents for JavaScript, and only a program in JavaScript can go on with it. "
                           "Use another id, or give one of the programs a category of its own: CairnSession(id, category=…)")
        error.code = "session-foreign"
        return error


def _removing(count: int) -> list[Event]:
    """Return the event that takes back so many items, if there are any."""
    return [Event(_REMOVED, {"count": count})] if count else []
