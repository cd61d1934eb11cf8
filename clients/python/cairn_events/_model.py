"""Incremental reads of the events that a decision depends on."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from ._calls import Caller
from ._event import Event
from ._fallback import Stale, unchanged_since
from ._json import encode
from ._reads import query_body, read_events
from ._requests import Request, may_hold_later, path, with_query
from .errors import AlreadySettled, ConditionFailed, IdReused, LeaseLost, Problem
from .types import Condition, Query, QueryItem

_PAGE = 1000
_MAX_CONDITIONS = 64


class Cursor(NamedTuple):
    """How far a model has read."""

    position: int
    log: str
    basis: str
    versions: Mapping[str, int]


def _matches(item: QueryItem, event: Event) -> bool:
    types = item.get("types")
    return (not types or event.type in types) and all(tag in event.tags for tag in item.get("tags") or ())


@dataclass(slots=True)
class Model:
    """The events that a decision depends on."""

    caller: Caller
    streams: list[str]
    query: Query
    position: int = 0
    """All chosen events up to here were read."""
    log: str = ""
    basis: str = ""
    """Identifies what the last read saw; empty if the nodes return none."""
    local: bool = False
    """Reads skip the quorum round."""
    in_session: bool = False
    """No decision depends on the state, so session reads may serve it."""
    provisional: bool = False
    """The state started from a cached state or from a local read."""
    system: list[Condition] = field(default_factory=list[Condition])
    """Without a basis: the conditions that nothing was rewritten since the last read."""
    _versions: dict[str, int] = field(default_factory=dict[str, int])
    _at: int = 0
    """As of which everything is read this time; 0 until the first response."""
    _bases: list[str] = field(default_factory=list[str])
    """The basis of each response of the current read."""

    def __post_init__(self) -> None:
        if self.query == {"items": []}:  # there is none; a node would take it for all events
            self.query = {}
        if not self.streams and not self.query:
            raise ValueError("decide requires streams or a query")
        self.reset(None)

    @staticmethod
    def continuing(caller: Caller, read: str) -> Model:
        """Return a model that continues the result of encode. Raise ValueError for anything else."""
        try:
            form = json.loads(read)
            basis, query = form.pop("basis"), form.pop("query", {})
            versions = dict(zip(form.pop("streams"), form.pop("versions"), strict=True))
            place = re.fullmatch(r"([1-9]\d*)@(.+)", basis)
            if place and not form and all(stream and isinstance(version, int) for stream, version in versions.items()):
                model = Model(caller, list(versions), query)
                model.reset(Cursor(int(place[1]), place[2], basis, versions))
                return model
        except (AttributeError, KeyError, TypeError, ValueError):
            pass
        raise ValueError(f"{read!r:.40} is not a read: pass the attribute read of the result of load or missed unchanged")

    def encode(self) -> str:
        """Return the last read, in the format that all clients share."""
        form: dict[str, object] = {"basis": f"{self.position}@{self.log}", "streams": list(self._versions), "versions": list(self._versions.values())}
        if self.query:
            form["query"] = self.query
        return encode(form)

    def selection(self) -> dict[str, object]:
        """Return the value of meta["decided_on"]."""
        parts: dict[str, object] = {"streams": list(self._versions), "query": self.query}
        return {name: part for name, part in parts.items() if part}

    def reset(self, cached: Cursor | None) -> None:
        """Make the next read linearizable, and start it at a cached cursor or at the first event."""
        self.position, self.log, self.basis, versions = cached or Cursor(0, "", "", dict.fromkeys(self.streams, 0))
        self._versions = dict(versions)
        self.provisional, self.local = cached is not None, False

    def cursor(self) -> Cursor:
        return Cursor(self.position, self.log, self.basis, dict(self._versions))

    @property
    def first(self) -> str:
        """The stream of events that name none."""
        return self.streams[0] if self.streams else ""

    @property
    def query_key(self) -> str:
        """The key of the query's queue. No stream has such a name."""
        return "\0" + encode(self.query)

    def contested(self, events: Sequence[Event]) -> str:
        """Return the key of a queue whose decisions would lose against these events, or "" if there is none."""
        queues = self.caller.turns.queues
        if not queues:
            return ""
        for event in events:
            if event.stream in queues and event.stream in self._versions:
                return event.stream
        if self.query and self.query_key in queues:
            items = self.query.get("items") or [{}]
            if any(_matches(item, event) for item in items for event in events):
                return self.query_key
        return ""

    def conditions(self) -> list[Condition]:
        """Require that the chosen events are unchanged since the last read."""
        required: list[Condition]
        if self.basis:
            required = [{"stream": stream, "basis": self.basis} for stream in self._versions]
            return [*required, {"query": self.query, "basis": self.basis}] if self.query else required
        required = [{"stream": stream, "version": version} for stream, version in self._versions.items()]
        if len(required) + bool(self.query) + len(self.system) > _MAX_CONDITIONS:
            required = [{"query": {"streams": self.streams}, "after": self.position}]
        if self.query:
            required.append({"query": self.query, "after": self.position})
        return required + self.system

    def is_final(self, problem: Problem) -> bool:
        """Report whether a rejection of the decision's append proves that no delayed attempt can commit."""
        if isinstance(problem, ConditionFailed):
            return bool(self.basis or self.system) or not may_hold_later(problem)
        return isinstance(problem, (IdReused, LeaseLost, AlreadySettled))

    async def read(self) -> list[Event]:
        """Return the chosen events that are new since the last call, in their order. Raise Stale if earlier ones have changed."""
        found: dict[int, Event] = {}
        self._at, self._bases = 0, []
        parameters: dict[str, Any] = {"basis": self.basis}
        if self.local:
            log, floor = self.caller.history.floor()
            self.provisional = True
            self._move(log)
            parameters |= {"consistency": "local", "min_position": max(floor, self.position)}
        for stream, version in self._versions.items():
            request = Request(path("streams", stream, "events"), may_be_missing=True)
            page = await self._pages(request, found, {"from": version + 1} | parameters)
            if version and "version" not in page:
                raise Stale
            self._versions[stream] = page.get("version", 0)
        if self.query:
            await self._pages(self._query(), found, parameters)
        before, self.position = self.position, self._at
        has_basis = all(self._bases) and (self.basis or not before)  # a new basis says nothing about earlier reads without one
        await self.validate(self._bases[0] if has_basis else "", before or self.position)
        return [found[position] for position in sorted(found)]

    async def validate(self, basis: str, since: int) -> None:
        """Complete a read. Without a basis, raise Stale if the chosen events were rewritten after the position since."""
        self.basis, self.caller.has_basis = basis, bool(basis)
        if basis:
            return
        if self.provisional:
            raise Stale
        sources = [Request(path("streams", stream, "events")) for stream in self._versions] + ([self._query()] if self.query else [])
        self.system = await unchanged_since(self.caller, [replace(source, log=self.log, position=self.position) for source in sources], since)

    def _query(self) -> Request:
        return Request("/v1/query", "POST", query_body(self.caller, self.query, after=self.position))

    async def _pages(self, request: Request, found: dict[int, Event], parameters: dict[str, Any]) -> Any:
        """Add the events of all pages to found. Return the first page, or the problem document of a missing stream."""
        caller, schemas = self.caller, self.caller.schemas()
        target = with_query(request.target, parameters | {"at_position": self._at or None, "limit": _PAGE, "schema": schemas})
        request.outside_session = not self.in_session
        request.awaits_floor = self.local
        first = None
        while target:
            request.target, request.log, request.position = target, self.log, max(self.position, self._at)
            response = await caller.do(request)
            await caller.check_continues(response, self.log, self.position)
            self._move(response.log)
            page = caller.decode(response.body)
            if page.get("stale") or first and "events" not in page:
                raise Stale
            self._at, first = response.position, first or page
            self._bases.append(page.get("basis", ""))
            for event in read_events(page.get("events", []), response.log):
                found[event.position] = event
            target = caller.next_page(response, page)
        return first

    def _move(self, log: str) -> None:
        if self.provisional and self.log not in ("", log):
            raise Stale
        self.log = log
