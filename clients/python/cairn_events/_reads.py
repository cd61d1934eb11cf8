"""Reads of events."""

from __future__ import annotations

import base64
from collections.abc import AsyncGenerator, Iterable, Mapping
from typing import Any, TypeVar, cast
from urllib.parse import parse_qsl

from ._calls import Caller
from ._event import Delivery, Event
from ._json import encode
from ._requests import CHANGE_LIMIT, Request, checked, path, with_query
from ._times import seconds
from ._warn import warn
from .types import Cluster, Query, QueryItem

_PAGE = 1000
_ALWAYS = {"position", "stream", "version", "time", "id", "type", "data"}
_USUAL = _ALWAYS | {"tags", "by"}

E = TypeVar("E", bound=Event)


def read_event(document: dict[str, Any], log: str, kind: type[E], **more: Any) -> E:
    """Return an event as a node sends it."""
    if "data_base64" in document:
        document["data"] = base64.b64decode(document.pop("data_base64"))
    try:
        return kind(log=log, **more, **document)
    except TypeError:  # a newer node sends more members
        known = {name: value for name, value in document.items() if name in Delivery.__dataclass_fields__}
        return kind(log=log, **more, **known)


def read_events(documents: list[dict[str, Any]], log: str) -> list[Event]:
    """Return the events of a page. Those with only the usual members take half the time, because Python need not
    search for the parameters by their names."""
    events: list[Event] = []
    for d in documents:
        if _ALWAYS <= d.keys() <= _USUAL:
            event = object.__new__(Event)  # Event.__new__ is slower, and only serves the test kit
            Event.__init__(event, d["type"], d["data"], stream=d["stream"], id=d["id"], position=d["position"], version=d["version"],
                           time=d["time"], tags=d.get("tags", ()), by=d.get("by", ""), log=log)
        else:
            event = read_event(d, log, Event)
        events.append(event)
    return events


def place(at: int | str | None) -> tuple[int, str]:
    """Return the position and the log of 812 or "812@log"."""
    number, _, log = str(at or 0).partition("@")
    if not number.isdecimal():
        raise ValueError(f"{at!r} is not a position such as 812 or '812@LOG_ID'")
    return int(number), log


def consistency(min_position: int | str | None, local: bool) -> dict[str, Any]:
    """Return the parameters that select the consistency of a read."""
    return {"min_position": min_position, "consistency": "local" if local else ""}


def texts(value: str | Iterable[str]) -> list[str]:
    return [value] if isinstance(value, str) else list(value)


def query_of(items: Iterable[QueryItem] | Query) -> Query:
    return cast(Query, items) if isinstance(items, dict) else {"items": list(items)}


def choosing(caller: Caller, category: str | None, type: str | Iterable[str], tag: str | Iterable[str], correlation_id: str | None) -> dict[str, Any]:
    """Return the parameters of a filter. Without an empty name, the filter would choose all events, so that is an error.
    Where '' once was the default, it still means all, with a warning."""
    types = texts(type)
    chosen = {"category": category, "type": types, "tag": texts(tag), "correlation_id": correlation_id}
    for name, value in chosen.items():
        if value == "":
            warn(f"{name}='' selects all events: omit it if that is intended. Is a variable empty?")
        elif isinstance(value, list) and "" in value:
            raise ValueError(f"{name} can't be ''; is a variable empty?")
    caller.options.pinned.check(types)
    return chosen


def query_body(caller: Caller, query: Query, **members: object) -> bytes:
    """Return the body of POST /v1/query."""
    caller.options.pinned.check_query(query)
    return encode({"query": query} | members).encode()


class Reads:
    """The methods that read."""

    def __init__(self, caller: Caller) -> None:
        self._caller = caller

    async def read(
        self, stream: str | None = None, *, category: str | None = None, prefix: str = "", type: str | Iterable[str] = (),
        tag: str | Iterable[str] = (), correlation_id: str | None = None, from_version: int | None = None, after: int | str | None = None,
        limit: int | None = None, descending: bool = False, at_position: int | str | None = None, raw: bool = False,
        projection: str | None = None, row: str | None = None, min_position: int | str | None = None, local: bool = False,
    ) -> AsyncGenerator[Event, None]:
        """Iterate over the events of a stream, or of all streams that the other arguments choose.

        All events are as of the moment when the iteration begins. A stream without events is NotFound.

        category is what stands before the first "-" of a stream's name, and prefix any beginning of it. An event
        must have one of the types, and all tags. from_version begins within a stream, after behind a position.
        With descending the newest event comes first. at_position reads as of an earlier moment. raw returns events
        as they are stored, not converted to the newest schema of their type. projection and row choose the events that
        were folded into this row. min_position and local are as in the method row.
        """
        if "" in (projection, row):
            raise ValueError("projection and row can't be ''; is a variable empty?")
        target = "/v1/events" if stream is None else path("streams", stream, "events")
        parameters = choosing(self._caller, category, type, tag, correlation_id) | {
            "stream_prefix": prefix, "from": from_version or None, "after": after or None, "at_position": at_position,
            "order": "desc" if descending else "", "raw": raw, "schema": self._caller.schemas(raw),
            "projection": projection, "row": row} | consistency(min_position, local)
        (position, log), (at, at_log) = place(after), max(place(at_position), place(min_position))
        request = Request(target, log=log or at_log, position=max(position, at))
        async for events in self._pages(request, parameters, limit):
            for event in events:
                yield event

    async def query(
        self, items: Iterable[QueryItem] | Query, *, after: int | str | None = None, limit: int | None = None, descending: bool = False,
        at_position: int | str | None = None, raw: bool = False, min_position: int | str | None = None, local: bool = False,
    ) -> AsyncGenerator[Event, None]:
        """Iterate over the events that match one of the items. An event matches an item if it has one of its types
        and all of its tags: {"types": ["SeatBooked"], "tags": ["course:7"]}.

        {"items": […], "streams": […]} only looks in these streams, and {"items": […], "category": "user"} in those of a
        category. "stream_prefix" selects streams by the beginning of their names.
        Then a token needs the right to read only them. raw returns events as they are stored, as read does."""
        (position, log), (at, at_log) = place(after), max(place(at_position), place(min_position))
        request = Request("/v1/query", "POST", query_body(self._caller, query_of(items)), log=log or at_log,
                          position=max(position, at))
        parameters = {"after": after, "at_position": at_position, "order": "desc" if descending else "",
                      "raw": raw, "schema": self._caller.schemas(raw)} | consistency(min_position, local)
        async for events in self._pages(request, parameters, limit):
            for event in events:
                yield event

    async def _pages(self, request: Request, parameters: dict[str, Any], limit: int | None) -> AsyncGenerator[list[Event], None]:
        left = limit if limit is not None else -1
        target = with_query(request.target, parameters | {"limit": min(left, _PAGE) if left >= 0 else _PAGE})
        while target and left:
            request.target = target
            response = await self._caller.do(request)
            page = self._caller.decode(response.body)
            documents = page["events"] if left < 0 else page["events"][:left]
            left -= len(documents)
            yield read_events(documents, response.log)
            target = self._caller.next_page(response, page)
            request.log, request.position = response.log, response.position

    async def position(self) -> str:
        """Return the position of the newest event, with its log. To follow only what comes from now on, pass it
        as after."""
        response = await self._caller.do(Request("/v1/types"))  # this read needs no right
        return f"{response.position}@{response.log}"

    def session_token(self) -> str:
        """Return a short text that covers everything that this client has written or read. Pass it to resume_session in another
        process, for example through a cookie. It grants no access."""
        return self._caller.session.token()

    async def resume_session(self, token: str | None) -> None:
        """Make all later session reads of this client reflect what a session_token covers. An empty token has no effect.

        The token may come from an untrusted source, because a forged one does not affect other calls. It raises InvalidRequest, or
        LogChanged if a restore has lost its position or it is from another cluster. Discard the token then, and continue."""
        if token:
            await self._caller.session.resume(token)

    async def cluster(self) -> Cluster:
        """Return the state of the cluster, as one node sees it."""
        leaders_named = self._caller.nodes.leaders_named
        state: Cluster = await self._caller.fetch(Request("/v1/cluster"))
        self._caller.learn(state, leaders_named)
        return state

    async def request(
        self, method: str, target: str, body: object = None, *, headers: Mapping[str, str] | None = None, timeout: float | None = None,
    ) -> Any:
        """Send any other request, such as "GET", "/v1/projections", with the same retries. Return what the node says.
        A POST that may have succeeded is not repeated, and raises OutcomeUnknown, unless it has an Idempotency-Key header.
        Neither is a change to the cluster's size or members.

        timeout is how many seconds a node may stay silent in one attempt. The default is attempt_timeout, or 35 for a
        POST, plus the wait, timeout and during parameters of the URL.

        /v1/openapi.json lists all of them."""
        header = {name.title(): value for name, value in (headers or {}).items()}
        write, once = method.upper() not in ("GET", "HEAD"), method.upper() == "POST" and not header.get("Idempotency-Key")
        once = once or (write and target.startswith(("/v1/cluster/size", "/v1/cluster/members/")))  # no key can stop a late attempt of these
        long_poll = sum(seconds(value) for name, value in parse_qsl(target.partition("?")[2]) if name in ("wait", "timeout", "during"))
        limit = timeout or long_poll + (CHANGE_LIMIT if method.upper() == "POST" else self._caller.options.attempt_timeout)
        form = None if body is None else encode(body).encode()
        return await self._caller.fetch(Request(checked(target), method.upper(), form, header, leader=write, write=write,
                                                once=once, limit=limit, outside_session=True))
