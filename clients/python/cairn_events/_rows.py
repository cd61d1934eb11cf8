"""Reads of projection rows and stream states."""

from __future__ import annotations

import warnings
from collections.abc import AsyncGenerator, Mapping
from datetime import datetime
from typing import Any

from ._endpoints import Endpoints
from ._event import rfc3339
from ._json import encode
from ._payload import payload
from ._reads import consistency, place
from ._requests import Request, path, with_query
from .errors import CairnError, InvalidRequest
from .types import Row, RowHistory, RowHistoryHistory, RowPage, RowState, StreamState

ROWS_PER_PAGE = 1000
_ADVICE = "check the field names, and test optional fields with has()"


def _state_request(
    target: str, at_position: int | str | None, at_time: datetime | str | None, min_position: int | str | None, local: bool, **more: Any,
) -> Request:
    position, log = max(place(at_position), place(min_position))
    parameters = more | {"at_position": at_position, "at_time": rfc3339(at_time or "")} | consistency(min_position, local)
    return Request(with_query(target, parameters), log=log, position=position)


def _selection(index: str, descending: bool, **mappings: Mapping[str, object] | None) -> dict[str, Any]:
    """Return the query parameters for an index and for the values of a filter, which are encoded like event data."""
    objects = {name: encode(payload(dict(value))) for name, value in mappings.items() if value}
    return objects | {"index": index, "order": "desc" if descending else ""}


def _check_same_rules(projection: str, previous: RowPage | RowHistory | None, page: RowPage | RowHistory) -> None:
    """Raise an error if a page has other rules than the previous one. An erasure changes the generation, but not the rules."""
    if previous is None or previous["generation"] == page["generation"]:
        return
    if "rules_id" not in page or previous.get("rules_id") != page["rules_id"]:
        raise CairnError(f"projection {projection} got a new definition during the read: restart the read")


def _warn_of_failures(projection: str, page: RowPage) -> None:
    if failed := page.get("failed"):
        warnings.warn(f"where failed for {failed['rows']} rows of projection {projection}: {failed['reason']}; {_ADVICE}", stacklevel=2)


class Rows(Endpoints):
    """The methods that read state."""

    async def row(
        self, projection: str, key: str, *, at_version: int | None = None, at_position: int | str | None = None,
        at_time: datetime | str | None = None, min_position: int | str | None = None, local: bool = False, origins: bool = False,
    ) -> RowState:
        """Return a row of a projection as a dict, or raise NotFound. If it has "failed", the row stopped at an event that could
        not be applied, and its state is out of date.

        local reads the node's own state without consulting the leader, so the result may be stale. min_position waits until the
        node has that position: pass "last_position" of an append to read your own write. origins adds the events that set each value."""
        target = path("projections", projection, "rows", key)
        result: RowState = await self._caller.fetch(_state_request(target, at_position, at_time, min_position, local, at_version=at_version, origins=origins))
        return result

    async def stream_state(
        self, stream: str, *, at_version: int | None = None, at_position: int | str | None = None,
        at_time: datetime | str | None = None, min_position: int | str | None = None, local: bool = False, origins: bool = False,
    ) -> StreamState:
        """Return the data of a stream's events, merged in order (RFC 7396), or raise NotFound. The options are those of row."""
        request = _state_request(path("streams", stream, "state"), at_position, at_time, min_position, local,
                                 at_version=at_version, origins=origins, schema=self._caller.schemas())
        result: StreamState = await self._caller.fetch(request)
        return result

    async def rows_page(
        self, projection: str, *, prefix: str = "", after: str | None = None, where: str = "", limit: int | None = None,
        params: Mapping[str, object] | None = None, index: str = "", match: Mapping[str, object] | None = None,
        range: Mapping[str, Mapping[str, object]] | None = None, descending: bool = False, count: bool = False,
        at_position: int | str | None = None, at_time: datetime | str | None = None, min_position: int | str | None = None, local: bool = False,
    ) -> RowPage:
        """Return one page of rows. Pass its "next" as after to get the following page; the last page has no "next".

        index sorts by one of the projection's indexes, and match has scalar values for its leading fields. None selects only the rows
        in which the field is null or missing. range maps the next field to a dict with "gt", "gte", "lt", "lte" or "prefix".

        where is a CEL filter that can read user input from params. It searches for up to a second. Any page may be short without being the last.
        "failed" describes the rows for which it failed.

        count adds "count", the number of selected rows on all pages. If "count_capped" is set, there may be more, because the node
        stops counting at 10,000 rows or after one second.

        "has_stopped_rows" is set if a row with the prefix has stopped, so that rows may be outdated, or missing from the page and the count."""
        selection = _selection(index, descending, params=params, match=match, range=range)
        request = _state_request(path("projections", projection, "rows"), at_position, at_time, min_position, local,
                                 prefix=prefix, after=after, where=where, limit=limit, count=count, **selection)
        result: RowPage = await self._caller.fetch(request)
        if not result["rows"]:
            _warn_of_failures(projection, result)
        return result

    async def rows(
        self, projection: str, *, prefix: str = "", after: str | None = None, where: str = "", limit: int | None = None,
        params: Mapping[str, object] | None = None, index: str = "", match: Mapping[str, object] | None = None,
        range: Mapping[str, Mapping[str, object]] | None = None, descending: bool = False,
        at_position: int | str | None = None, at_time: datetime | str | None = None, min_position: int | str | None = None, local: bool = False,
    ) -> AsyncGenerator[Row, None]:
        """Iterate over the rows of a projection in key order, all as of the same position. Each row is a dict.

        where is a CEL expression over key and state, such as "state.total > 100". Rows for which it fails are omitted with a
        warning. So are rows of the past whose streams have since been deleted. If it fails for every row, InvalidRequest is raised.

        With index (see rows_page), each page is current, so a row whose indexed fields change meanwhile may be missed or repeated.
        Failures of where then only cause a warning."""
        selection = _selection(index, descending, params=params, match=match, range=range)
        start, matched, failures, reason = after, False, 0, ""
        previous: RowPage | None = None
        while limit != 0:
            request = _state_request(path("projections", projection, "rows"), at_position, at_time, min_position, local,
                                     prefix=prefix, after=after, where=where, limit=min(limit or ROWS_PER_PAGE, ROWS_PER_PAGE), **selection)
            response = await self._caller.do(request)
            page: RowPage = self._caller.decode(response.body)
            if not index:
                _check_same_rules(projection, previous, page)
            previous = page
            if gone := page.get("deleted"):
                warnings.warn(f"rows of deleted streams are missing in projection {projection}: {gone['streams']}, such as that of {gone['stream']}",
                              stacklevel=2)
            if failed := page.get("failed"):
                failures, reason = failures + failed["rows"], failed["reason"]
            matched, snapshot = matched or bool(page["rows"]), f"{page['as_of']}@{response.log}"
            if failures and not (matched or index) and "next" not in page:
                unfiltered = self.rows(projection, prefix=prefix, after=start, limit=failures + 1, at_position=snapshot, local=local)
                if sum([1 async for _ in unfiltered]) <= failures:
                    raise InvalidRequest({"status": 400, "detail": f"where failed for every row of projection {projection}: {reason}; {_ADVICE}"})
            _warn_of_failures(projection, page)
            for row in page["rows"]:
                yield row
            if "next" not in page:
                return
            if index:
                after, min_position = page["next"], snapshot
            else:
                after, at_position, at_time = page["next"], snapshot, None
            if limit is not None:
                limit -= len(page["rows"])

    async def row_history(
        self, projection: str, key: str, *, after: int | str | None = None, min_position: int | str | None = None, local: bool = False,
    ) -> AsyncGenerator[RowHistoryHistory, None]:
        """Iterate over the events of a row, oldest first, each with the state after it."""
        target = path("projections", projection, "rows", key, "history")
        previous: RowHistory | None = None
        while True:
            position, log = max(place(after), place(min_position))
            page = await self._caller.fetch(Request(with_query(target, {"after": after} | consistency(min_position, local)), log=log, position=position))
            _check_same_rules(projection, previous, page)
            previous = page
            for change in page["history"]:
                yield change
            if "next" not in page:
                return
            after = page["next"]
