"""Reads of events, rows and states."""

from __future__ import annotations

import base64
import warnings
from collections.abc import AsyncGenerator, Iterable
from datetime import datetime
from typing import Any, TypeVar, cast

from ._calls import Caller
from ._event import Delivery, Event, rfc3339
from ._json import encode
from ._requests import CHANGE_LIMIT, Request, checked, path, with_query
from .errors import CairnError
from .types import Cluster, Query, QueryItem, Row, RowState, StreamState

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
    return [
        Event(d["type"], d["data"], stream=d["stream"], id=d["id"], position=d["position"], version=d["version"], time=d["time"],
              tags=d.get("tags", ()), by=d.get("by", ""), log=log)
        if _ALWAYS <= d.keys() <= _USUAL else read_event(d, log, Event)
        for d in documents]


def place(at: int | str | None) -> tuple[int, str]:
    """Return the position and the log of 812 or "812@log"."""
    number, _, log = str(at or 0).partition("@")
    if not number.isdecimal():
        raise ValueError(f"{at!r} is no position, such as 812 or '812@' and the id of its log")
    return int(number), log


def texts(value: str | Iterable[str]) -> list[str]:
    return [value] if isinstance(value, str) else list(value)


def query_of(items: Iterable[QueryItem] | Query) -> Query:
    return cast(Query, items) if isinstance(items, dict) else {"items": list(items)}


def choosing(category: str | None, type: str | Iterable[str], tag: str | Iterable[str], correlation_id: str | None) -> dict[str, Any]:
    """Return the parameters of a filter. Without an empty name, the filter would choose all events, so that is an error.
    Where '' once was the default, it still means all, with a warning."""
    chosen = {"category": category, "type": texts(type), "tag": texts(tag), "correlation_id": correlation_id}
    for name, value in chosen.items():
        if value == "":
            warnings.warn(f"{name}='' chooses all events: leave it out if you want that. Is a variable empty?", stacklevel=3)
        elif isinstance(value, list) and "" in value:
            raise ValueError(f"{name} can't be ''; is a variable empty?")
    return chosen


class Reads:
    """The methods that read."""

    def __init__(self, caller: Caller) -> None:
        self._caller = caller

    async def read(
        self, stream: str | None = None, *, category: str | None = None, prefix: str = "", type: str | Iterable[str] = (),
        tag: str | Iterable[str] = (), correlation_id: str | None = None, from_version: int | None = None, after: int | str | None = None,
        limit: int | None = None, descending: bool = False, at_position: int | str | None = None, raw: bool = False,
        projection: str | None = None, row: str | None = None,
    ) -> AsyncGenerator[Event, None]:
        """Iterate over the events of a stream, or of all streams that the other arguments choose.

        All events are as of the moment when the iteration begins. A stream without events is NotFound.

        category is what stands before the first "-" of a stream's name, and prefix any beginning of it. An event
        must have one of the types, and all tags. from_version begins within a stream, after behind a position.
        With descending the newest event comes first. at_position reads as of an earlier moment. raw returns events
        as they are stored, not converted to the newest schema of their type. projection and row choose the events that
        were folded into this row.
        """
        if "" in (projection, row):
            raise ValueError("projection and row can't be ''; is a variable empty?")
        target = "/v1/events" if stream is None else path("streams", stream, "events")
        parameters = choosing(category, type, tag, correlation_id) | {
            "stream_prefix": prefix, "from": from_version or None, "after": after or None, "at_position": at_position,
            "order": "desc" if descending else "", "raw": raw, "schema": self._caller.schemas(raw),
            "projection": projection, "row": row}
        (position, log), (at, at_log) = place(after), place(at_position)
        request = Request(target, log=log or at_log, position=max(position, at))
        async for events in self._pages(request, parameters, limit):
            for event in events:
                yield event

    async def query(
        self, items: Iterable[QueryItem] | Query, *, after: int | str | None = None, limit: int | None = None, descending: bool = False,
        at_position: int | str | None = None, raw: bool = False,
    ) -> AsyncGenerator[Event, None]:
        """Iterate over the events that match one of the items. An event matches an item if it has one of its types
        and all of its tags: {"types": ["SeatBooked"], "tags": ["course:7"]}.

        {"items": […], "streams": […]} only looks in these streams, and {"items": […], "category": "user"} in those of a
        category. Then a token needs the right to read only them. raw returns events as they are stored, as read does."""
        (position, log), (at, at_log) = place(after), place(at_position)
        request = Request("/v1/query", "POST", encode({"query": query_of(items)}).encode(), log=log or at_log,
                          position=max(position, at))
        parameters = {"after": after, "at_position": at_position, "order": "desc" if descending else "",
                      "raw": raw, "schema": self._caller.schemas(raw)}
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

    async def row(
        self, projection: str, key: str, *, at_version: int | None = None, at_position: int | str | None = None,
        at_time: datetime | str | None = None,
    ) -> RowState:
        """Return a row of a projection as a dict, as it is or was. No row is NotFound."""
        result: RowState = await self._at(path("projections", projection, "rows", key), at_version, at_position, at_time)
        return result

    async def stream_state(
        self, stream: str, *, at_version: int | None = None, at_position: int | str | None = None,
        at_time: datetime | str | None = None,
    ) -> StreamState:
        """Return the data of a stream's events, merged, with its version, as a dict. No stream is NotFound."""
        target = with_query(path("streams", stream, "state"), {"schema": self._caller.schemas()})
        result: StreamState = await self._at(target, at_version, at_position, at_time)
        return result

    async def _at(self, target: str, version: int | None, position: int | str | None, time: datetime | str | None) -> Any:
        parameters = {"at_version": version, "at_position": position, "at_time": rfc3339(time) if time else None}
        number, log = place(position)
        query = with_query("", parameters)
        target += query.replace("?", "&") if "?" in target else query
        return await self._caller.fetch(Request(target, log=log, position=number))

    async def rows(
        self, projection: str, *, prefix: str = "", at_position: int | str | None = None, at_time: datetime | str | None = None,
    ) -> AsyncGenerator[Row, None]:
        """Iterate over the rows of a projection whose keys begin with prefix, in the order of their keys. Each
        row is a dict. All are as of the moment when the iteration begins.

        A warning says which rows of an earlier moment are missing, because their streams were deleted since."""
        parameters = {"prefix": prefix, "at_position": at_position, "at_time": rfc3339(at_time) if at_time else None,
                      "limit": _PAGE}
        number, log = place(at_position)
        request = Request("", log=log, position=number)
        generation = 0
        while True:
            request.target = with_query(path("projections", projection, "rows"), parameters)
            response = await self._caller.do(request)
            page = self._caller.decode(response.body)
            if generation not in (0, page["generation"]):
                raise CairnError(f"projection {projection} got a new definition while it was read: read it again")
            generation = page["generation"]
            if gone := page.get("deleted"):  # the first page says it
                warnings.warn(f"rows of deleted streams are missing in projection {projection}: {gone['streams']}, such as that of {gone['stream']}",
                              stacklevel=2)
            for row in page["rows"]:
                yield row
            if "next" not in page:
                return
            parameters |= {"after": page["next"], "at_position": page["as_of"], "at_time": None}
            request.log, request.position = response.log, page["as_of"]

    async def position(self) -> str:
        """Return the position of the newest event, with its log. To follow only what comes from now on, pass it
        as after."""
        response = await self._caller.do(Request("/v1/types"))  # this read needs no right
        return f"{response.position}@{response.log}"

    async def cluster(self) -> Cluster:
        """Return the state of the cluster, as one node sees it."""
        state: Cluster = await self._caller.fetch(Request("/v1/cluster"))
        self._caller.learn(state)
        return state

    async def request(self, method: str, target: str, body: object = None) -> Any:
        """Send any other request, such as "GET", "/v1/projections", with the same retries. Return what the node says.
        A POST that may have succeeded is not repeated, and raises OutcomeUnknown.

        /v1/openapi.json lists all of them."""
        write, once = method.upper() not in ("GET", "HEAD"), method.upper() == "POST"
        form = None if body is None else encode(body).encode()
        return await self._caller.fetch(Request(checked(target), method.upper(), form, leader=write, write=write,
                                                once=once, limit=CHANGE_LIMIT if once else 0))
