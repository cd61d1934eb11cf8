"""Incremental reads of the events that a decision depends on."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from ._calls import Caller
from ._event import Event
from ._http import Response
from ._json import encode
from ._reads import read_events
from ._requests import Request, path, with_query
from .errors import NotFound
from .types import Condition, Query, QueryItem

REWRITING = ("$erasures", "$types", "$deletions")
"""The system streams that change how earlier events are read, in the order of Cairn-System-Versions."""

_PAGE = 1000
_MAX_CONDITIONS = 64


class Rewritten(Exception):
    """Events may have changed since they were read, so the state must be discarded."""


class Cursor(NamedTuple):
    """How far a model has read."""

    position: int
    log: str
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
    local: bool = False
    """Reads skip the quorum round."""
    provisional: bool = False
    """The state started from a cached state or from a local read."""
    unchecked: bool = False
    """A node did not report whether events were rewritten, so the state must not be cached."""
    _system: str = ""
    """The versions of REWRITING in the last local read; empty if no selected stream exists."""
    _versions: dict[str, int] = field(default_factory=dict[str, int])
    _at: int = 0
    """As of which everything is read this time; 0 until the first response."""

    def __post_init__(self) -> None:
        if self.query == {"items": []}:  # there is none; a node would take it for all events
            self.query = {}
        if not self.streams and not self.query:
            raise ValueError("decide requires streams or a query")
        self.reset(None)

    def reset(self, cached: Cursor | None) -> None:
        """Make the next read linearizable, and start it at a cached cursor or at the first event."""
        self.position, self.log, versions = cached or Cursor(0, "", dict.fromkeys(self.streams, 0))
        self._versions = dict(versions)
        self.provisional, self.local, self.unchecked = cached is not None, False, False

    def cursor(self) -> Cursor:
        return Cursor(self.position, self.log, dict(self._versions))

    def may_read_locally(self) -> bool:
        """Return whether an append is likely to be able to validate a local read."""
        _, floor = self.caller.history.floor()
        return floor > 0 and time.monotonic() >= self.caller.local_after and len(self.streams) + len(REWRITING) < _MAX_CONDITIONS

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
        """Require that no chosen event was added since the last read."""
        all: list[Condition] = [{"stream": stream, "version": version} for stream, version in self._versions.items()]
        if self.query:
            all.append({"query": self.query, "after": self.position})
        if self._system:  # a lagging node may have missed an erasure, a truncation or an upcast, none of which fails those above
            for stream, version in zip(REWRITING, self._system.split(","), strict=False):
                all.append({"stream": stream, "version": int(version)})
        return all

    async def read(self) -> list[Event]:
        """Return the chosen events that are new since the last call, in their order."""
        found: dict[int, Event] = {}
        self._at, self._system = 0, ""
        local: dict[str, Any] = {}
        if self.local:
            log, floor = self.caller.history.floor()
            self.provisional = True
            self._move(log)
            local = {"consistency": "local", "min_position": max(floor, self.position)}
        for stream, version in self._versions.items():
            request = Request(path("streams", stream, "events"))
            try:
                page = await self._pages(request, found, {"from": version + 1, "min_position": self.position or None} | local)
            except NotFound as missing:
                if version or not missing.as_of:
                    raise
                self._move(missing.log or self.log)
                self._at = missing.as_of
                continue
            self._versions[stream] = page["version"]
        if self.query:
            body = encode({"query": self.query, "after": self.position}).encode()
            await self._pages(Request("/v1/query", "POST", body), found, local)
        self.position = self._at
        events = [found[position] for position in sorted(found)]
        return events + await self.read() if local and not self.local else events

    async def _pages(self, request: Request, found: dict[int, Event], parameters: dict[str, Any]) -> Any:
        """Add the events of all pages to found. Return the first page."""
        caller, schemas = self.caller, self.caller.schemas()
        target = with_query(request.target, parameters | {"at_position": self._at or None, "limit": _PAGE, "schema": schemas})
        first = None
        while target:
            request.target, request.log, request.position = target, self.log, max(self.position, self._at)
            response = await caller.do(request)
            await self._note(response)
            page = caller.decode(response.body)
            first = first or page
            for event in read_events(page["events"], response.log):
                found[event.position] = event
            target = caller.next_page(response, page)
        return first

    async def _note(self, response: Response) -> None:
        """Note as of when a response is. Its log must have all events that were read before."""
        await self.caller.check_continues(response, self.log, self.position)
        self._move(response.log)
        self._at = response.position
        rewritten = response.header.get("cairn-rewritten")
        if rewritten is None:
            self.unchecked, self.caller.local_after = True, time.monotonic() + 60
        if self.provisional and self.unchecked or 0 < self.position < int(rewritten or 0):
            if rewritten and self.query:  # while streams expire, each confirmation would read everything again
                self.caller.local_after = time.monotonic() + 1
            raise Rewritten
        if self.local:  # if an append cannot validate this page, a linearizable read follows
            system = response.header.get("cairn-system-versions", "")
            self._system = self._system or system
            self.local = bool(system) and system == self._system

    def _move(self, log: str) -> None:
        if self.provisional and self.log not in ("", log):
            raise Rewritten
        self.log = log
