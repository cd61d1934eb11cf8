"""Blocking sockets and threads, for Cairn."""

from __future__ import annotations

import contextlib
import inspect
import os
import select
import socket
import ssl
import threading
import time
from collections.abc import AsyncGenerator, Coroutine, Generator, Sequence
from typing import Any, TypeVar

from ._address import Address
from ._http import RECEIVE_BYTES

T = TypeVar("T")


def run(work: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine that blocks instead of suspending."""
    try:
        work.send(None)
    except StopIteration as end:
        result: T = end.value
        return result
    raise RuntimeError("a blocking call has suspended")


def iterate(items: AsyncGenerator[T, None]) -> Generator[T, None, None]:
    """Iterate over a generator that blocks instead of suspending. It ends with the loop."""

    async def close() -> None:
        await items.aclose()

    try:
        while True:
            step: Any = items.__anext__()
            try:
                step.send(None)
            except StopIteration as following:
                item: T = following.value
            except StopAsyncIteration:
                return
            else:
                raise RuntimeError("a blocking call has suspended")
            yield item
    finally:
        run(close())


class Socket:
    """A connection. One thread may send while another receives."""

    def __init__(self, plain: socket.socket) -> None:
        plain.setblocking(False)
        self._socket = plain
        # OpenSSL allows one call at a time.
        self._turn: contextlib.AbstractContextManager[Any] = contextlib.nullcontext()
        if isinstance(plain, ssl.SSLSocket):
            self._turn = threading.Lock()
        self._process = os.getpid()

    async def send(self, data: bytes, timeout: float) -> None:
        left = memoryview(data)
        while left:
            writable = True
            try:
                with self._turn:
                    left = left[self._socket.send(left):]
                continue
            except ssl.SSLWantReadError:
                writable = False
            except (BlockingIOError, ssl.SSLWantWriteError):
                pass
            if not self._wait(writable, timeout):
                raise TimeoutError(f"the node accepted no data for {timeout:g} s")

    async def receive(self, timeout: float) -> bytes | None:
        writable = False
        end = time.monotonic() + timeout
        pending = isinstance(self._socket, ssl.SSLSocket) and self._socket.pending()
        while pending or self._wait(writable, end - time.monotonic()):
            pending = False
            try:
                with self._turn:
                    return self._socket.recv(RECEIVE_BYTES)
            except ssl.SSLWantWriteError:
                writable = True
            except (BlockingIOError, ssl.SSLWantReadError):
                writable = False
            except (ssl.SSLEOFError, ssl.SSLZeroReturnError):
                return b""
        return None

    def _wait(self, writable: bool, timeout: float) -> bool:
        """Wait until the socket is writable, or else readable."""
        timeout = max(timeout, 0)
        if not hasattr(select, "poll"):  # on Windows
            one = [self._socket]
            return any(select.select([] if writable else one, one if writable else [], [], timeout))
        poll = select.poll()
        poll.register(self._socket, select.POLLOUT if writable else select.POLLIN)
        return bool(poll.poll(timeout * 1000))

    def alive(self) -> bool:
        if self._process != os.getpid():
            self._socket.close()  # the parent process still uses the connection
            return False
        return self._socket.fileno() >= 0 and not self._wait(False, 0)

    def abort(self) -> None:
        if self._process == os.getpid():
            with contextlib.suppress(OSError):  # it is closed already
                # Unlike close, this ends the calls of other threads. SSLSocket.shutdown would break them.
                socket.socket.shutdown(self._socket, socket.SHUT_RDWR)

    def close(self) -> None:
        self._socket.close()


class Bell:
    """A thread waits for it."""

    __slots__ = ("_lock",)

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._lock.acquire()

    def wake(self) -> None:
        self._lock.release()

    async def wait(self, timeout: float | None) -> bool:
        return self._lock.acquire(timeout=-1 if timeout is None else max(timeout, 0))


def is_async(function: object) -> bool:
    """Tell whether something is an async function, or an object that is called like one."""
    return callable(function) and any(
        inspect.iscoroutinefunction(one) or inspect.isasyncgenfunction(one) for one in (function, type(function).__call__))


def _refusal(what: str) -> TypeError:
    return TypeError(f"{what} is an async function, which only AsyncCairn can call")


class BlockingIO:
    stalled = "the application was stalled", "Was the machine suspended?"

    async def connect(self, node: Address, tls: ssl.SSLContext | None, timeout: float) -> Socket:
        if node.socket:
            plain = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
            try:
                plain.settimeout(timeout)
                plain.connect(node.socket)
            except BaseException:
                plain.close()
                raise
            return Socket(plain)
        plain = socket.create_connection((node.host, node.port), timeout)
        try:
            plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            return Socket(tls.wrap_socket(plain, server_hostname=node.host) if tls else plain)
        except BaseException:
            plain.close()
            raise

    async def sleep(self, seconds: float) -> None:
        time.sleep(max(seconds, 0))

    def spawn(self, name: str, work: Coroutine[Any, Any, None]) -> None:
        threading.Thread(target=run, args=(work,), name=name, daemon=True).start()

    async def together(self, works: Sequence[Coroutine[Any, Any, None]]) -> None:
        errors: list[BaseException] = []

        def one(work: Coroutine[Any, Any, None]) -> None:
            try:
                run(work)
            except BaseException as error:
                errors.append(error)

        threads = [threading.Thread(target=one, args=(work,), name="cairn-work", daemon=True) for work in works[1:]]
        for thread in threads:
            thread.start()
        try:
            await works[0]  # in the thread of the caller, which gets signals
        finally:
            for thread in threads:
                thread.join()
        if errors:
            raise errors[0]

    def check_callable(self, what: str, function: object) -> None:
        if is_async(function):
            raise _refusal(what)

    async def result(self, what: str, returned: Any) -> Any:
        if inspect.iscoroutine(returned):
            returned.close()  # so that Python does not warn, too
        if inspect.isawaitable(returned) or inspect.isasyncgen(returned):
            raise _refusal(what)
        return returned

    def waiter(self) -> Bell:
        return Bell()

    async def end(self) -> None:
        pass  # the threads end by themselves, because their connections do
