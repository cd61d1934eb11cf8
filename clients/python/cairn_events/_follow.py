"""Subscriptions: events as they are appended."""

from __future__ import annotations

import os
from collections.abc import AsyncGenerator, Callable, Iterable
from contextlib import aclosing
from typing import Any

from ._calls import Caller, Retries
from ._checkpoint import AsyncCheckpoint, Checkpoint, CheckpointFile
from ._event import Event
from ._http import Exchange, Response
from ._outage import Outage
from ._reads import Reads, choosing, place, query_body, query_of, read_event
from ._requests import Refusal, Request, path, with_query
from .errors import Closed, Problem
from .types import Query, QueryItem

# Nodes send something every 10 s.
_SILENCE = 25.0


class Follows(Reads):
    """The method that follows."""

    async def follow(
        self, stream: str | None = None, *, category: str | None = None, prefix: str = "", type: str | Iterable[str] = (),
        tag: str | Iterable[str] = (), correlation_id: str | None = None, after: int | str | None = None,
        checkpoint: str | os.PathLike[str] | Checkpoint | AsyncCheckpoint | None = None, raw: bool = False,
        query: Iterable[QueryItem] | Query | None = None, interrupted: Callable[[Exception], object] | None = None,
    ) -> AsyncGenerator[Event, None]:
        """Iterate over events without an end: first those that there are, then new ones as they are appended.

        The arguments choose events as in read, or query does as in the method query.
        When a connection breaks, the next node continues it. The loop ends
        only with an error: of the program, or a Problem if the cluster refuses.

        checkpoint is the name of a file that remembers which events were processed. It is written when the loop asks
        for the next event. After a break, an exception or a crash, the last event comes again. after is where to begin
        without one: a position, or what position() returns.

        interrupted is called with the error whenever the connection is lost. By default, outages over 10 s are logged.

        An event whose data were erased has erased set, and None as its data.
        """
        store = CheckpointFile(checkpoint) if isinstance(checkpoint, (str, os.PathLike)) else checkpoint
        io, saved = self._caller.io, None
        if store is not None:
            io.check_callable("checkpoint.save", store.save)
            saved = await io.result("checkpoint.load", store.load())
        target = "/v1/events" if stream is None else path("streams", stream, "events")
        body = None
        if query is not None:
            if any((stream, category, prefix, type, tag, correlation_id)):
                raise ValueError("a query cannot be combined with another filter")
            target, body = "/v1/query", query_body(self._caller, query_of(query))
        parameters = choosing(self._caller, category, type, tag, correlation_id) | {
            "stream_prefix": prefix, "follow": True, "raw": raw, "schema": self._caller.schemas(raw)}
        following = _Subscription(self._caller, with_query(target, parameters), *place(saved or after), body, interrupted)
        try:
            async with aclosing(following.events()) as events:
                async for event in events:
                    if event:
                        yield event
                    at = f"{following.position}@{following.log}"
                    if store is not None and following.position and following.log and at != saved:
                        await io.result("checkpoint.save", store.save(at))
                        saved = at
        finally:
            if isinstance(store, CheckpointFile):
                store.close()


class _Subscription:
    """One call of follow."""

    def __init__(self, caller: Caller, target: str, position: int, log: str, body: bytes | None = None,
                 interrupted: Callable[[Exception], object] | None = None) -> None:
        self._outage = Outage(caller.io, "a subscription", interrupted)
        self._caller = caller
        self._target = target
        self._body = body
        self.position = position
        """All chosen events up to here were processed."""
        self.log = log

    async def events(self) -> AsyncGenerator[Event | None, None]:
        """Yield events, and None when only the position has changed."""
        # The start is saved first. Otherwise a subscriber that starts from the current position would skip events after a restart.
        yield None
        self._caller.learn_if_due()
        retries = Retries(self._caller, leader=False, endless=True)
        while True:
            before = self.position
            try:
                async with aclosing(self._connect(retries)) as items:
                    async for item in items:
                        yield item
                error: Exception = ConnectionResetError("the node closed the stream")
            except (Refusal, OSError) as broken:
                error = broken
            if self._caller.closed:
                raise Closed("the client was closed")
            if self.position != before:  # the connection worked for a while
                retries.restart()
            retries.note(error, write=False)
            await retries.again(error)
            await self._outage.failed(error.problem if isinstance(error, Refusal) else error)
            self._caller.learn_if_due()

    async def _connect(self, retries: Retries) -> AsyncGenerator[Event | None, None]:
        """Yield what comes over one connection."""
        caller = self._caller
        node = retries.next()
        request = Request(self._target, "POST" if self._body else "GET", self._body, log=caller.history.log_for(self.log, self.position, False))
        request.header = {"Accept": "application/x-ndjson"}
        if self.position:
            request.header["Last-Event-ID"] = f"{self.position}@{self.log}" if self.log else str(self.position)
        limit = caller.options.attempt_timeout
        connection = await caller.connect(node, limit, fresh=True)
        with caller.lasting(connection):
            x = Exchange(connection, node, limit)
            await connection.send(await caller.message(x, request), limit)
            response = await x.response(request.method)
            if response.status != 200:
                response.body = await x.read()
                refusal = caller.refusal(response)
                if isinstance(refusal, Refusal):
                    await caller.check_log(response, request.log, refusal.problem)
                raise refusal
            await caller.check_log(response, request.log)
            await caller.check_continues(response, self.log, self.position)
            caller.note(response)
            retries.token_refused = False
            self.log = response.log
            self._outage.recovered()
            yield None  # a start without a log id can be saved only now
            x.limit = _SILENCE
            rest = b""
            while part := await x.some():
                *lines, rest = (rest + part).split(b"\n")
                for line in lines:
                    if line:
                        item = self._take(caller.decode(line), response)
                        if isinstance(item, Event):
                            if item.position > self.position:
                                self.position = item.position
                                caller.history.note(self.log, self.position)
                                yield item
                        elif item:
                            yield None

    def _take(self, document: dict[str, Any], response: Response) -> Event | bool:
        """Return an event, or whether the position has changed."""
        if "type" in document and "position" in document:
            return read_event(document, self.log, Event)
        if "problem" in document:
            raise Refusal(Problem.of(document["problem"], response.name), response)
        sign: dict[str, int] = document.get("caught_up") or document.get("heartbeat") or {}
        before, self.position = self.position, max(self.position, sign.get("position", 0))
        return self.position > before
