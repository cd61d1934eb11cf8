"""How the adapters for LangGraph wait: invoke blocks its threads, and ainvoke suspends its tasks."""
# pyright: reportPrivateUsage=false

from __future__ import annotations

import asyncio
import concurrent.futures
import threading
from collections import deque
from concurrent.futures import Future
from dataclasses import dataclass

from ._aio import AsyncIO
from ._blocking import BlockingIO
from ._client import AsyncCairn, Cairn, Client
from ._session import require_linearizable


@dataclass(slots=True)
class Way:
    client: Client
    blocks: bool

    async def wait(self, future: Future[None], timeout: float | None = None) -> None:
        """Wait until a future is done, or the time is up. Others may wait for it, too."""
        if self.blocks:
            concurrent.futures.wait([future], timeout)
        else:
            await asyncio.wait([asyncio.wrap_future(future)], timeout=timeout)


def ways(cairn: Cairn | AsyncCairn | None) -> tuple[Client, Way, Way]:
    """Return the client that a program has given, a way that blocks, and one that suspends. One of the two has that client."""
    cairn = cairn or Cairn()
    given = cairn._client if isinstance(cairn, Cairn) else cairn
    options, io = given._caller.options, given._caller.io
    require_linearizable(options)
    return (given, Way(given if isinstance(io, BlockingIO) else Client(BlockingIO(), options), True),
            Way(given if isinstance(io, AsyncIO) else Client(AsyncIO(), options), False))


class Turn:
    """Lets one after the other save something of a thread, in the order in which they came. Any thread and any task may wait."""

    def __init__(self) -> None:
        self._guard = threading.Lock()
        self._queue: deque[Future[None]] = deque()
        self._taken = False

    async def take(self, way: Way) -> None:
        with self._guard:
            if not self._taken:
                self._taken = True
                return
            mine: Future[None] = Future()
            self._queue.append(mine)
        try:
            await way.wait(mine)
        except BaseException:  # the run was cancelled
            if not mine.cancel():
                self.leave()
            raise

    def leave(self) -> None:
        with self._guard:
            while self._queue:
                next = self._queue.popleft()
                if next.set_running_or_notify_cancel():
                    next.set_result(None)
                    return
            self._taken = False
