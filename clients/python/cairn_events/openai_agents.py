"""A session for the OpenAI Agents SDK: from cairn_events.openai_agents import CairnSession. It needs the package openai-agents."""

from __future__ import annotations

import asyncio
import json
import time
import weakref
from collections.abc import Sequence
from contextlib import aclosing, suppress
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from agents import TResponseInputItem
from agents.memory import SessionABC
from agents.memory.session_settings import SessionSettings
from agents.tracing import Trace, get_current_trace

from ._agents import PART, append_parts, as_tags, duration, joined, overtaken, said_in
from ._client import AsyncCairn
from ._erasures import SinceRead
from ._event import Event, new_id
from ._json import encode
from ._openai_agents_items import FORM, approved, canonical, has_result, plain, result_of, size_in_event
from ._openai_agents_said import current_agent, note_tools, said_by
from ._session import require_linearizable
from .errors import CairnError, ConditionFailed, NotFound
from .types import Condition

__all__ = ["CairnSession"]

_ADDED, _REMOVED, _CLEARED = "ItemAdded", "ItemsRemoved", "SessionCleared"
_CHANGES = [_ADDED, _REMOVED, _CLEARED]
# An append may have 2 MiB. Items that are too large for it go in parts before it.
_MOST_BYTES = 2_000_000


class _End(NamedTuple):
    """The newest event of the stream at some time."""

    version: int = 0
    """0 = there is no stream."""
    position: int = 0


@dataclass(slots=True)
class _History:
    """The last items of a session as they were read."""

    added: list[Event] = field(default_factory=list[Event])
    pieces: list[Event] = field(default_factory=list[Event])
    changes: list[Event] = field(default_factory=list[Event])
    """All events that were read and that change the session, the newest first."""
    end: _End = field(default_factory=_End)


@dataclass(slots=True)
class _Redo:
    """A step is done again, and has not changed the stream yet."""

    shown: list[Any]
    """The items as this attempt sees them."""
    stored: list[Any]
    """The items as the earlier attempts have left them."""
    end: _End
    first: int
    """The version of the step's first event."""


class CairnSession(SessionABC):
    """Keeps the history of a conversation in Cairn: session 7 is the stream openai-7, unless category says otherwise. Each item is an
    event.

    If two runs carry on one session at the same time, one of them gets a ConditionFailed: it has not seen what the other one has added.
    Run the agent again. A run is all that happens in one trace of the SDK, also if tracing is off. So its tools may use this object.
    Outside of a run, a program may add and clear whatever others have done.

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
        require_linearizable(self._cairn._caller.options)  # pyright: ignore[reportPrivateUsage]
        self._since_read = SinceRead(self._cairn)
        self._stream = f"{category}-{self.session_id}"
        self._tags = as_tags(tags)
        self._case = correlation_id
        self._cause = causation_id
        self._key = key
        self._begun = not key
        """It is known what earlier attempts of the step have done."""
        self._redo: _Redo | None = None
        self._earlier: list[Any] = []
        """What an earlier attempt has added and this one has not repeated yet, if another run has carried on since. It stays."""
        self._read: _End | None = None
        """How far the session was read last; None = it was changed here since. A run begins with it."""
        self._runs: weakref.WeakKeyDictionary[Trace, _End | None] = weakref.WeakKeyDictionary()
        """How far the runs that have changed something know the session; None = the run has just cleared it."""
        self._exists = False
        """The stream was there when it was read last. If it is deleted, nothing of it may come back."""
        self._asked: int | None = 0
        """So many items were asked for last; None = all."""
        self._looked = False
        self._since = time.monotonic()
        self._tools: dict[str, str] = {}
        self._locks: weakref.WeakKeyDictionary[asyncio.AbstractEventLoop, asyncio.Lock] = weakref.WeakKeyDictionary()

    def _turn(self) -> asyncio.Lock:
        """Return the lock of all fields, because tools run at the same time. A lock serves only one event loop."""
        return self._locks.setdefault(asyncio.get_running_loop(), asyncio.Lock())

    async def get_items(self, limit: int | None = None) -> list[TResponseInputItem]:
        if limit is None and self.session_settings:
            limit = self.session_settings.limit
        async with self._turn():
            # A compaction reads again in the middle of a run, but the model has not seen what came since.
            if (run := get_current_trace()) and not current_agent():
                self._runs.pop(run, None)
            items = await self._look(None if limit is None or limit < 0 else limit)
            self._since = time.monotonic()
            return items

    async def _look(self, limit: int | None) -> list[Any]:
        """Return the last items, and note how far they were read."""
        self._read, self._asked = None, 0  # a session that can't be loaded can still be cleared
        history = await self._begin()
        if self._redo:
            if not history:
                await self._before(self._redo.first)  # it may have been erased since
            items, end = [plain(item) for item in self._redo.shown], self._redo.end
        else:
            history = history or await self._last(limit)
            items, end = self._items(history), history.end
        self._read, self._asked, self._exists = end, limit, end.version > 0
        return items if limit is None else items[max(len(items) - limit, 0):]

    async def _begin(self) -> _History | None:
        """Find out once what earlier attempts of the step have done. Return the whole history, if it was read for that."""
        if self._begun:
            return None
        history = await self._last(None)
        items = self._items(history)
        first, is_last = await self._first_change(history)
        if first and is_last:
            self._redo, self._exists = _Redo(await self._before(first), items, history.end, first), True
        else:
            self._earlier = [item for item, event in zip(items, history.added) if self._is_own(event)]
        self._begun = True
        return history

    async def _first_change(self, history: _History) -> tuple[int, bool]:
        """Return the version of the step's first event, or 0, and whether all changes since then are the step's."""
        changes = oldest = history.changes
        while oldest and oldest[-1].type == _CLEARED and self._is_own(oldest[-1]):
            oldest = (await self._last(None, before=oldest[-1].version)).changes
            changes = [*changes, *oldest]
        own = [event for event in changes if self._is_own(event)]
        return own[-1].version if own else 0, all(map(self._is_own, changes[:len(own)]))

    async def _before(self, version: int) -> list[Any]:
        """Return the items that the session had before an event."""
        return self._items(await self._last(None, before=version))

    def _is_own(self, event: Event) -> bool:
        return bool(event.data) and event.data.get("key") == self._key

    async def add_items(self, items: list[TResponseInputItem]) -> None:
        try:
            given = [plain(item) for item in items]
        except (TypeError, ValueError) as error:
            raise TypeError(f"session {self.session_id} was not changed: an item can't be saved: {error}") from error
        async with self._turn():
            await self._begin()
            if not self._looked:
                await self._last(1)  # the session keeps its tags and its case
            while given and self._earlier and _repeats(self._earlier[0], given[0]):
                del given[0], self._earlier[0]
            if given:
                await self._check_approved(given)
                await (self._replace(self._redo, self._redo.shown, given) if self._redo else self._append(await self._added(given)))

    async def _check_approved(self, items: Sequence[Any]) -> None:
        """Raise an error if a run brings a second result of a call. A run that goes on after an approval has its history from its state,
        and somebody else may have approved the same call."""
        calls = approved(items)
        if calls and get_current_trace():
            history = await self._look(None)
            if any(has_result(history, call) for call in calls):
                raise self._overtaken()

    async def _replace(self, redo: _Redo, kept: list[Any], new: list[Any]) -> None:
        """Give the session these items instead of those that earlier attempts of the step have left."""
        wanted, same = [*kept, *new], 0
        while same < min(len(wanted), len(redo.stored)) and canonical(wanted[same]) == canonical(redo.stored[same]):
            same += 1
        # What an earlier attempt has added next may be repeated, too.
        if same == len(wanted) and (new or same == len(redo.stored)):
            redo.shown = wanted
            return
        added = await self._added(wanted[same:], old=max(len(kept) - same, 0))
        await self._append([*self._removing(len(redo.stored) - same), *added], self._unchanged(redo.end))

    async def pop_item(self) -> TResponseInputItem | None:
        async with self._turn():
            await self._begin()
            last: TResponseInputItem
            if self._redo:
                if not self._redo.shown:
                    return None
                *kept, last = self._redo.shown
                await self._replace(self._redo, kept, [])
                return last
            while True:
                history = await self._last(1)
                if not history.added:
                    return None
                [last] = self._items(history)
                try:
                    await self._append(self._removing(1), [{"stream": self._stream, "version": history.end.version}])
                    return last
                except ConditionFailed:  # look again, if somebody was faster
                    if self._known() or (await self._last(1)).end == history.end:
                        raise

    async def clear_session(self) -> None:
        async with self._turn():
            with suppress(NotFound):  # the session keeps its tags and its case, also if its items can't be loaded
                async for event in self._cairn.read(self._stream, descending=True, raw=True, limit=1):
                    self._learn(event)
            cleared = Event(_CLEARED, {"key": self._key} if self._key else None, tags=self._tags, correlation_id=self._case)
            if self._known():  # a compaction must not drop items that it doesn't know
                await self._append_one(cleared)
            else:
                await self._cairn.append(self._stream, cleared)
            # A compaction adds its summary next. If another run could keep that out, the whole conversation would be lost.
            if run := get_current_trace():
                self._runs[run] = None
            self._read, self._redo, self._earlier, self._begun = None, None, [], True

    def _known(self) -> _End | None:
        """Return how far the run that calls knows the session; None = no run calls, or it has not looked."""
        run = get_current_trace()
        return self._runs.get(run, self._read) if run else None

    def _unchanged(self, end: _End | None) -> list[Condition]:
        """Return the condition that the session was not changed after an event."""
        return [{"query": {"items": [{"types": _CHANGES}], "streams": [self._stream]}, "after": end.position}] if end else []

    async def _append(self, events: Sequence[Event], conditions: Sequence[Condition] = ()) -> None:
        for event in events:
            event.tags, event.correlation_id, event.causation_id = self._tags, self._case or self._stream, self._cause
        await self._append_one(*events, conditions=conditions)
        self._redo, self._earlier = None, []
        self._since = time.monotonic()

    async def _append_one(self, *events: Event, conditions: Sequence[Condition] = ()) -> int:
        """Append events, unless the session was deleted or erased, or the run that calls was overtaken."""
        exists: list[Condition] = [{"stream": self._stream, "exists": True}] if self._exists else []
        run, known = get_current_trace(), self._known()
        try:
            appended = await self._since_read.append(self._cairn, self._stream, events, [*exists, *conditions, *self._unchanged(known)], self._unerased)
        except ConditionFailed as refusal:
            if run and known:
                self._runs[run] = known  # it stays refused, also if a tool hides the error
            raise self._overtaken(refusal) from refusal
        end = _End(appended.get("version", 0), appended["last_position"])
        # What the program itself adds with this object overtakes no run.
        current = [one for one, seen in self._runs.items() if seen and seen.version + len(events) == end.version]
        for one in [run] if run else current:
            self._runs[one] = end
        self._read, self._exists = None, self._exists or known is not None
        return end.position

    async def _unerased(self) -> None:
        """Raise an error if something was erased that an agent has read here."""
        try:
            if self._redo:
                await self._before(self._redo.first)
            elif self._asked != 0:
                self._items(await self._last(self._asked))
        except CairnError as error:
            raise self._overtaken() if error.code == "session-lost" else error

    def _removing(self, count: int) -> list[Event]:
        """Return the event that takes back so many items, if there are any."""
        return [Event(_REMOVED, {"count": count} | ({"key": self._key} if self._key else {}))] if count else []

    async def _added(self, items: Sequence[Any], old: int = 0) -> list[Event]:
        """Return the events that add items. The first old ones were said before."""
        if not items:
            return []
        said = said_by(items, self._tools, current_agent() or "assistant")
        for some in said[:old]:
            some.clear()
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
            size = size_in_event(item)
            data: dict[str, Any] = {"form": FORM} | ({"key": self._key} if self._key else {})
            if size is not None and size <= left:
                left -= size
                data["item"] = item
            else:
                data["parts"] = await append_parts(self._append_one, json.dumps(item).encode(), self._tags)
            events.append(Event(_ADDED, data, meta=meta))
        return events

    async def _last(self, limit: int | None, most: int | None = None, before: int | None = None) -> _History:
        """Return the last items, or the last ones before a version. It reads backwards, no further than is needed."""
        if limit is not None and most is None:
            most = 2 * limit + 10
        history = _History()
        read = removed = missing = 0
        whole = False
        try:
            async with aclosing(self._cairn.read(self._stream, descending=True, raw=True, limit=most or None)) as events:
                async for event in events:
                    read += 1
                    if before and event.version >= before:
                        continue
                    if not history.end.version:
                        history.end = _End(event.version, event.position)
                    self._learn(event)
                    if event.type in _CHANGES:
                        history.changes.append(event)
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
        return history if whole or not most or read < most else await self._last(limit, 0, before)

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
        note_tools(items, self._tools)
        return items

    def _overtaken(self, refusal: ConditionFailed | None = None) -> ConditionFailed:
        return overtaken(f"session {self.session_id}", "run the agent again", refusal)

    def _lost(self, why: str) -> CairnError:
        error = CairnError(f"session {self.session_id} can't be loaded: {why}. To start over, clear it: clear_session()")
        error.code = "session-lost"
        return error

    def _foreign(self) -> CairnError:
        error = CairnError(f"session {self.session_id} was saved by OpenAI Agents for JavaScript, and only a JavaScript application can resume it. "
                           "Use another id, or give each application its own category: CairnSession(id, category=…)")
        error.code = "session-foreign"
        return error


def _repeats(earlier: Any, item: Any) -> bool:
    """Tell whether an earlier attempt of a step has added an item. A result that can't be replaced any more stays the only one."""
    return canonical(earlier) == canonical(item) or result_of(item) is not None and result_of(earlier) == result_of(item)
