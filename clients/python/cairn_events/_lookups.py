"""Reads of single events, names and counts."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Iterable
from datetime import datetime
from typing import Literal

from ._endpoints import Endpoints
from ._event import Event, rfc3339
from ._reads import choosing, read_event
from ._requests import Request, path, with_query
from .errors import NotFound
from .types import Counts, Effects, Handlings, Identity, NamesNames, StreamPageStreams

_PAGE = 1000


class Lookups(Endpoints):
    """The lookup methods."""

    async def event(self, position: int, *, raw: bool = False) -> Event:
        """Return the event at a position of the log, or raise NotFound. raw skips the conversion to another schema version."""
        return await self._event(path("events", str(position)), raw, position)

    async def event_at(self, stream: str, version: int, *, raw: bool = False) -> Event:
        """Return the event with a version of a stream, or raise NotFound."""
        return await self._event(path("streams", stream, "events", str(version)), raw)

    async def event_by_id(self, stream: str, id: str, *, raw: bool = False) -> Event:
        """Return the event with an id in a stream, or raise NotFound."""
        return await self._event(path("streams", stream, "ids", id), raw)

    async def _event(self, target: str, raw: bool, position: int = 0) -> Event:
        response = await self._caller.do(Request(with_query(target, {"raw": raw, "schema": self._caller.schemas(raw)}), position=position))
        return read_event(self._caller.decode(response.body), response.log, Event)

    async def event_changes(self, position: int) -> Effects:
        """Return all row changes that the event at a position caused."""
        target = path("events", str(position), "changes")
        result: Effects = await self._caller.fetch(Request(target, position=position))
        while after := result.get("next"):
            earlier = result["changes"]
            result = await self._caller.fetch(Request(with_query(target, {"after": after}), position=position))
            result["changes"] = earlier + result["changes"]
        return result

    async def event_groups(self, position: int) -> Handlings:
        """Return the delivery status of the event at a position in each consumer group."""
        result: Handlings = await self._caller.fetch(Request(path("events", str(position), "groups"), position=position))
        return result

    async def receipt(self, position: int) -> str:
        """Return a signed proof that the event at a position is in the log. The client does not verify it; the CLI can."""
        return (await self._caller.do(Request(path("receipts", str(position)), position=position))).body.decode()

    async def head(self, stream: str) -> int:
        """Return the current version of a stream, or 0 if the stream does not exist."""
        # A HEAD request would be cheaper, but its error responses have no problem document.
        target = with_query(path("streams", stream, "events"), {"order": "desc", "limit": 1, "raw": True})
        try:
            return int((await self._caller.fetch(Request(target)))["version"])
        except NotFound:
            return 0

    async def streams(self, *, prefix: str = "") -> AsyncGenerator[StreamPageStreams, None]:
        """Iterate over streams and their versions, ordered by name."""
        async for item in self._list(with_query("/v1/streams", {"prefix": prefix, "limit": _PAGE}), "streams", {"Cairn-Short-Pages": "true"}):
            yield item

    async def names(self, kind: Literal["type", "tag", "category"], *, prefix: str = "") -> AsyncGenerator[NamesNames, None]:
        """Iterate over the event types, tags or categories in use, with their event counts."""
        async for item in self._list(with_query("/v1/names", {"kind": kind, "prefix": prefix, "limit": _PAGE}), "names"):
            yield item

    async def count(
        self, *, category: str | None = None, prefix: str = "", type: str | Iterable[str] = (), tag: str | Iterable[str] = (),
        correlation_id: str | None = None, from_time: datetime | str = "", to_time: datetime | str = "", parts: int = 1,
    ) -> Counts:
        """Count the events that match a filter, in total and per time bucket. parts is the number of buckets."""
        parameters = choosing(self._caller, category, type, tag, correlation_id) | {
            "stream_prefix": prefix, "from_time": rfc3339(from_time), "to_time": rfc3339(to_time), "parts": parts}
        result: Counts = await self._caller.fetch(Request(with_query("/v1/counts", parameters)))
        return result

    async def who_am_i(self) -> Identity:
        """Return the name and the permissions of the client's token."""
        result: Identity = await self._caller.fetch(Request("/v1/whoami"))
        return result
