"""Subscriptions to the rows of a projection."""

from __future__ import annotations

import os
import re
import time
from collections.abc import AsyncGenerator, Callable, Mapping
from contextlib import aclosing
from copy import deepcopy
from dataclasses import dataclass

from ._calls import Caller
from ._checkpoint import AsyncCheckpoint, Checkpoint, CheckpointFile
from ._outage import Outage
from ._reads import place
from ._requests import Request, path, with_query
from ._rows import ROWS_PER_PAGE, Rows
from .errors import LogChanged, ProjectionBuilding, Unavailable
from .types import Row, RowChanges, RowPage

# In seconds. A loop notices that the client was closed only when its long poll returns.
_LONG_POLL = 5
_RETRY_PAUSE = 0.25
# Limits how often a live page of a busy projection is read.
_PAGE_PAUSE = 0.1


@dataclass(frozen=True, slots=True)
class RowBatch:
    """Changes to apply to a copy of a projection."""

    reset: bool
    """Delete all rows of the copy, and its checkpoint, before applying this batch."""
    rows: list[Row]
    """Rows to insert or replace."""
    ended: list[str]
    """Keys of rows to delete. The copy may not contain all of them."""
    checkpoint: str | None
    """Set if the copy is consistent as of one position after this batch. Otherwise more batches follow immediately."""


class FollowsRows(Rows):
    """The methods that subscribe to rows."""

    async def follow_rows(
        self, projection: str, *, after: str | None = None, checkpoint: str | os.PathLike[str] | Checkpoint | AsyncCheckpoint | None = None,
        batch_size: int = ROWS_PER_PAGE, interrupted: Callable[[Exception], object] | None = None, prefix: str = "",
    ) -> AsyncGenerator[RowBatch, None]:
        """Subscribe to a projection: yield all rows first, then the rows that change. After an erasure, a new definition or a
        restore, start over with a batch that has reset set. prefix selects only the rows whose keys begin with it.

        To resume, either store the checkpoint of a batch together with the rows and pass it as after, or pass a file name or a
        store as checkpoint, which is saved when the loop asks for the next batch.

        interrupted is called before a retry, if the cluster is unavailable or the projection is being built. By default, this is logged."""
        if isinstance(checkpoint, str) and re.match(r"\d+@", checkpoint):
            raise ValueError("checkpoint names a store; pass the checkpoint of a batch as after")
        store = CheckpointFile(checkpoint) if isinstance(checkpoint, (str, os.PathLike)) else checkpoint
        io = self._caller.io
        if store is not None:
            io.check_callable("checkpoint.save", store.save)
            after = await io.result("checkpoint.load", store.load()) or after
        feed = _RowFeed(self, self._caller, projection, prefix, batch_size, after)
        try:
            async with aclosing(feed.batches(Outage(io, f"the subscription to projection {projection}", interrupted))) as batches:
                async for batch in batches:
                    if store is not None and batch.reset:  # position 0 makes a restart begin with a full copy
                        await io.result("checkpoint.save", store.save(f"0@{place(batch.checkpoint or feed.target)[1]}"))
                    yield batch
                    if store is not None and batch.checkpoint:
                        await io.result("checkpoint.save", store.save(batch.checkpoint))
        finally:
            if isinstance(store, CheckpointFile):
                store.close()

    async def follow_page(
        self, projection: str, *, prefix: str = "", after: str | None = None, where: str = "", limit: int | None = None,
        params: Mapping[str, object] | None = None, index: str = "", match: Mapping[str, object] | None = None,
        range: Mapping[str, Mapping[str, object]] | None = None, descending: bool = False, count: bool = False,
        interrupted: Callable[[Exception], object] | None = None,
    ) -> AsyncGenerator[RowPage, None]:
        """Yield the result of rows_page now, and again whenever it has changed, without downloading the other rows.

        interrupted is called before a retry, as in follow_rows."""
        io = self._caller.io
        outage = Outage(io, f"the subscription to projection {projection}", interrupted)
        feed = _RowFeed(self, self._caller, projection, prefix, 1, None)
        shown: dict[str, object] | None = None
        while True:
            started = time.monotonic()
            position = None
            try:
                changes = await feed.changes()
                position = f"{changes['as_of']}@{place(changes['checkpoint'])[1]}"
                if any(changes.get(name) for name in ("compare", "more", "rows", "ended")):
                    page = await self.rows_page(projection, prefix=prefix, after=after, where=where, limit=limit, params=params, index=index,
                                                match=match, range=range, descending=descending, count=count, min_position=position)
                    content: dict[str, object] = {**page, "as_of": 0}
                    if content != shown:
                        shown = deepcopy(content)  # the application may modify the page
                        yield page
                feed.after = position
                outage.recovered()
                await io.sleep(_PAGE_PAUSE)
            except LogChanged:
                if position is None:  # otherwise the log was restored between the two requests
                    raise
            except (Unavailable, ProjectionBuilding) as error:
                await outage.failed(error, time.monotonic() - started)
                await io.sleep(_RETRY_PAUSE)


@dataclass(slots=True)
class _RowFeed:
    """Tracks how much of a projection the application has received."""

    client: Rows
    caller: Caller
    projection: str
    prefix: str
    batch_size: int
    after: str | None
    """None if the application needs a full copy."""
    target: str | None = None
    """The position that an incomplete series of batches leads to. It is fixed, so that a growing log cannot outrun the reader."""

    async def batches(self, outage: Outage) -> AsyncGenerator[RowBatch, None]:
        """Yield batches forever, and retry through outages."""
        while True:
            started = time.monotonic()
            try:
                changes = await self.changes()
                outage.recovered()
                if "compare" in changes:
                    async with aclosing(self._full_copy(changes)) as pages:
                        async for page in pages:
                            yield page
                            started = time.monotonic()
                elif batch := self._advance(changes):
                    yield batch
            except LogChanged:
                if self.target is None:
                    raise
                self.after = None
            except (Unavailable, ProjectionBuilding) as error:
                await outage.failed(error, time.monotonic() - started)
                await self.caller.io.sleep(_RETRY_PAUSE)

    async def changes(self) -> RowChanges:
        """Request the next changes, and wait for some unless a series is incomplete."""
        if self.after is None:
            self.target = None  # an interrupted full copy starts over
        parameters = {"after": self.after, "limit": self.batch_size, "at_position": self.target, "wait": "" if self.target else f"{_LONG_POLL}s"}
        # The request names no log, because the node accepts a checkpoint of any log and responds with "compare".
        url = with_query(path("projections", self.projection, "changes"), parameters | {"prefix": self.prefix})
        changes: RowChanges = await self.caller.fetch(Request(url, limit=_LONG_POLL + self.caller.options.attempt_timeout))
        return changes

    def _advance(self, changes: RowChanges) -> RowBatch | None:
        """Move past a response, and return its batch unless there is nothing to report."""
        more = changes.get("more", False)
        completes_series = self.target is not None and not more
        self.after = changes["checkpoint"]
        self.target = f"{changes['as_of']}@{place(self.after)[1]}" if more else None
        batch = RowBatch(False, changes.get("rows", []), changes.get("ended", []), None if more else self.after)
        return batch if batch.rows or batch.ended or completes_series else None

    async def _full_copy(self, changes: RowChanges) -> AsyncGenerator[RowBatch, None]:
        self.after, self.target = None, changes["checkpoint"]
        cursor: str | None = None
        while self.after is None:
            page = await self.client.rows_page(self.projection, prefix=self.prefix, after=cursor, at_position=self.target,
                                               limit=min(self.batch_size, ROWS_PER_PAGE))
            if page["generation"] != changes["generation"]:
                return  # redefined during the copy, so the next request starts over
            reset, cursor = cursor is None, page.get("next")
            if cursor is None:
                self.after, self.target = self.target, None
            yield RowBatch(reset, page["rows"], [], self.after)
