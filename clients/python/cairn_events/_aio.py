"""Sockets and tasks of asyncio, for AsyncCairn."""

from __future__ import annotations

import asyncio
import inspect
import ssl
import sys
from collections.abc import Coroutine, Sequence
from typing import Any, cast

from ._address import Address
from ._http import RECEIVE_BYTES

# How much may wait for a program that reads slowly, before the client reads no more from the node.
_MOST = 1 << 20
# How many seconds a cancelled task has to clean up, before it is cancelled again.
_GRACE = 5.0


class Link(asyncio.BufferedProtocol):
    """A connection. One task may send while another receives."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._data = bytearray()
        self._arrived = memoryview(bytearray(RECEIVE_BYTES))
        self._ended = False
        self._reader: asyncio.Future[None] | None = None
        self._writer: asyncio.Future[None] | None = None
        self._paused = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)  # the transports of uvloop do not inherit from it

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._arrived

    def buffer_updated(self, nbytes: int) -> None:
        self._data += self._arrived[:nbytes]
        if len(self._data) > _MOST:
            self._transport.pause_reading()
        wake(self._reader)

    def connection_lost(self, exc: Exception | None) -> None:
        self._ended = True
        wake(self._reader)
        wake(self._writer)

    def eof_received(self) -> None:
        self._ended = True
        wake(self._reader)

    def pause_writing(self) -> None:
        self._paused = True

    def resume_writing(self) -> None:
        self._paused = False
        wake(self._writer)

    async def _wait(self, waiting: asyncio.Future[None], timeout: float) -> None:
        timer = self._loop.call_later(timeout, wake, waiting)
        try:
            await waiting
        finally:
            timer.cancel()

    async def send(self, data: bytes, timeout: float) -> None:
        if self._ended or self._transport.is_closing():  # uvloop raises RuntimeError for a write to a closed transport
            raise ConnectionResetError("the node has closed the connection")
        self._transport.write(data)
        if self._paused:
            self._writer = self._loop.create_future()
            await self._wait(self._writer, timeout)
            if self._paused:
                raise TimeoutError(f"the node accepted no data for {timeout:g} s")

    async def receive(self, timeout: float) -> bytes | None:
        if not self._data and not self._ended:
            self._reader = self._loop.create_future()
            await self._wait(self._reader, timeout)
            if not self._data and not self._ended:
                return None
        data = bytes(self._data)
        self._data.clear()
        if len(data) > _MOST and not self._ended:
            self._transport.resume_reading()
        return data

    def alive(self) -> bool:
        return asyncio.get_running_loop() is self._loop and not self._ended and not self._data

    def abort(self) -> None:
        if not self._loop.is_closed():
            self._transport.abort()

    close = abort


class Call:
    """A task waits for it."""

    __slots__ = ("_woken", "_waiting")

    def __init__(self) -> None:
        self._woken = False
        self._waiting: asyncio.Future[None] | None = None

    def wake(self) -> None:
        self._woken = True
        wake(self._waiting)

    async def wait(self, timeout: float | None) -> bool:
        if not self._woken:
            loop = asyncio.get_running_loop()
            self._waiting = loop.create_future()
            if timeout is None:
                await self._waiting
                return True
            timer = loop.call_later(max(timeout, 0), wake, self._waiting)
            try:
                await self._waiting
            finally:
                timer.cancel()
        return self._woken


def wake(waiting: asyncio.Future[None] | None) -> None:
    if waiting and not waiting.done():
        waiting.set_result(None)


if sys.version_info >= (3, 11):
    _start = asyncio.create_task
else:

    class _Task(asyncio.Task[None]):
        """A task that knows whether it was cancelled, as all do from Python 3.11 on."""

        _requests = 0

        def cancel(self, msg: Any = None) -> bool:
            self._requests += 1
            return super().cancel(msg)

        def cancelling(self) -> int:
            return self._requests

    _start = _Task


def _cancel(task: asyncio.Task[None]) -> None:
    """Cancel a task until it has ended. A handler may swallow a cancellation, and cleaning up may wait for nodes that are away."""
    if task.cancel():
        task.get_loop().call_later(_GRACE, _cancel, task)


def _discard(opening: asyncio.Task[tuple[asyncio.BaseTransport, Link]]) -> None:
    """Close a connection that nobody waits for any more."""
    if not opening.cancelled() and not opening.exception():
        opening.result()[1].abort()


class AsyncIO:
    stalled = "a handler blocked the event loop", "Run blocking code with asyncio.to_thread."

    def __init__(self) -> None:
        self._tasks: set[asyncio.Task[None]] = set()  # asyncio itself keeps no strong reference

    async def connect(self, node: Address, tls: ssl.SSLContext | None, timeout: float) -> Link:
        loop = asyncio.get_running_loop()
        opening: asyncio.Task[tuple[asyncio.BaseTransport, Link]]
        if node.socket:
            opening = loop.create_task(loop.create_unix_connection(Link, node.socket))
        else:
            opening = loop.create_task(loop.create_connection(Link, node.host, node.port, ssl=tls))
        try:
            # Before Python 3.12, wait_for loses a cancellation that comes together with the result.
            await asyncio.wait([opening], timeout=timeout)
            if not opening.done():
                raise TimeoutError(f"no connection within {timeout:g} s")
        except BaseException:
            opening.cancel()
            opening.add_done_callback(_discard)
            raise
        return opening.result()[1]

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(max(seconds, 0))

    def spawn(self, name: str, work: Coroutine[Any, Any, None]) -> None:
        task = asyncio.create_task(work, name=name)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def together(self, works: Sequence[Coroutine[Any, Any, None]]) -> None:
        errors: list[BaseException] = []

        def note(task: asyncio.Task[None]) -> None:
            if error := asyncio.CancelledError() if task.cancelled() else task.exception():
                errors.append(error)

        tasks = [_start(work) for work in works]
        for task in tasks:
            task.add_done_callback(note)
        try:
            await asyncio.wait(tasks)
        except asyncio.CancelledError:
            for task in tasks:
                _cancel(task)
            await asyncio.wait(tasks)  # they clean up
            raise
        if errors:
            raise errors[0]

    def check_callable(self, what: str, function: object) -> None:
        pass

    async def result(self, what: str, returned: Any) -> Any:
        while inspect.isawaitable(returned):  # also what an async function forgot to await
            returned = await returned
        return [one async for one in returned] if inspect.isasyncgen(returned) else returned

    def waiter(self) -> Call:
        return Call()

    async def end(self) -> None:
        """End the tasks that were spawned."""
        try:
            await asyncio.sleep(0)  # a task that is cancelled before it has begun does not clean up, and its callers would wait for ever
        finally:
            for task in self._tasks:
                task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
