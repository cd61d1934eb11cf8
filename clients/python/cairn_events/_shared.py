"""Appends made at the same time share one connection: each is a line of one long request."""

from __future__ import annotations

import contextlib
import threading
import time
from collections import deque
from typing import Any, Protocol

from ._address import Address
from ._calls import Caller, read_address
from ._http import Exchange, Response
from ._requests import NotSent, Refusal, Request
from .errors import CairnError, Problem

# How long a connection without appends stays open.
_IDLE = 10.0
# How long a node that answers no lines while they come gets batches, before the client tries again.
_AGAIN = 30.0
# A node responds at once. A proxy that waits for the end of the request never lets that happen.
_FIRST_ANSWER = 1.0
# The first line of a connection, which appends nothing. nginx passes on no more of a request once the response has begun.
# So only the answer to a line shows that the connection works.
_PROBE = b'{"request":0}\n'
# A little less than the 200 ms for which HAProxy, by default, holds back each line.
_DELAY = 0.19
# A longer append would delay the others.
_LONGEST = 64 << 10
# How much a batch has. Lines that come meanwhile go into the next one.
_BATCH_LINES = 1000
_BATCH_BYTES = 512 << 10

_PATH = "/v1/append?on_error=continue"


class Line:
    """One append, whose caller waits for the answer."""

    __slots__ = ("members", "waiter", "answer", "error", "sent", "since")

    def __init__(self, caller: Caller, members: bytes) -> None:
        self.members = members
        self.waiter = caller.io.waiter()
        self.answer: dict[str, Any] = {}
        self.error: Exception | None = None
        self.sent = False
        self.since = time.monotonic()

    def fail(self, error: Exception) -> None:
        self.error = error if self.sent else NotSent(str(error))
        self.waiter.wake()


class Way(Protocol):
    """How lines reach a node."""

    node: Address
    log: str
    together: bool
    """A line with a query condition holds up the others."""

    def is_over(self) -> bool:
        """Tell whether it takes no more lines."""
        ...

    def retire(self) -> None:
        """Take no more lines."""
        ...

    async def send(self, line: Line) -> None: ...


class FailedLine(Exception):
    """The attempt to append over the shared connection failed."""

    def __init__(self, node: Address, error: Exception) -> None:
        super().__init__(str(error))
        self.attempt = node, error


class Sharing:
    """Decides which appends share a connection."""

    def __init__(self, caller: Caller) -> None:
        self._caller = caller
        caller.after_fork = self._reset  # the connection is that of the other process
        self._reset()

    def _reset(self) -> None:
        self._way: Way | None = None
        self._opening = threading.Lock()

    async def append(self, members: bytes, log: str, query: bool) -> Any:
        """Append over the shared connection. None = this must be a request of its own."""
        node = self._caller.nodes.pick(leader=True)
        way = self._way
        if way is None or way.is_over() or way.node != node or way.log != log:
            if node and self._opening.acquire(blocking=False):
                self._caller.io.spawn("cairn-append", self._open(node))
            return None
        if len(members) > _LONGEST or query and way.together:
            return None
        line = Line(self._caller, members)
        try:
            await way.send(line)
            await line.waiter.wait(None)  # the way fails lines that nobody answers
        except BaseException:  # a cancelled append may commit too
            self._caller.session.note_unplaced()
            raise
        if line.error:
            raise FailedLine(way.node, line.error)
        if line.answer.get("type") == "urn:cairn:error:timeout":
            way.retire()  # behind a load balancer, a new connection may reach a healthy node
        return self._result(line.answer, way.node, log)

    def _result(self, answer: dict[str, Any], node: Address, log: str) -> dict[str, Any]:
        if leader := answer.pop("leader", None):
            self._caller.nodes.answered(node, read_address(leader))
        status = answer.pop("status")
        answer.pop("request", None)
        if status >= 400:
            response = Response(status, {"cairn-log": log}, node)
            raise FailedLine(node, Refusal(Problem.of(answer | {"status": status}, node.text, answer.get("position", 0)), response))
        return answer

    async def _open(self, node: Address) -> None:
        """Open a connection, and read the answers until it ends."""
        caller = self._caller
        duplex = None
        try:
            self.close()
            duplex = await Duplex.open(caller, node)
            self._way = duplex or Batches(caller, node, caller.history.log)
        except (Refusal, CairnError, OSError):
            await caller.io.sleep(0.1)  # meanwhile, each append is a request of its own
        finally:
            self._opening.release()
        if duplex:
            await duplex.read()

    def close(self) -> None:
        if self._way:
            self._way.retire()
        self._way = None


class Duplex:
    """One request without an end. Lines are answered as soon as they are decided, in any order."""

    together = False

    def __init__(self, caller: Caller, x: Exchange, log: str) -> None:
        self.node = x.node
        self.log = log
        self._over = False
        self._caller = caller
        self._x = x
        self._open: dict[int, Line] = {}
        self._last = 0
        self._out: deque[tuple[int, Line]] = deque()
        self._turn = threading.Lock()
        self._numbers = threading.Lock()
        self._heard = time.monotonic()
        self._ended = False

    @classmethod
    async def open(cls, caller: Caller, node: Address) -> Duplex | None:
        """Begin the request. None = the node, or a proxy before it, does not answer at once while lines still come."""
        log = caller.history.log
        connection = await caller.connect(node, caller.options.attempt_timeout, fresh=True)
        x = Exchange(connection, node, _FIRST_ANSWER)
        try:
            # Older nodes refuse the parameter. With Expect, they do so without waiting for the body.
            request = Request(_PATH + "&duplex=true", "POST", log=log, header={
                "Content-Type": "application/x-ndjson", "Transfer-Encoding": "chunked", "Expect": "100-continue"})
            await connection.send(await caller.message(x, request), x.limit)
            response = await x.response("POST")
            if response.status != 200 or response.header.get("content-type") != "application/x-ndjson":
                response.body = await x.read()
                connection.close()
                return None
            await caller.check_log(response, log)
            await cls._probe(x)
        except TimeoutError:
            connection.close()
            return None
        except BaseException:
            connection.close()
            raise
        return cls(caller, x, response.log)

    @staticmethod
    async def _probe(x: Exchange) -> None:
        """Raise TimeoutError unless a line gets its answer without delay, in one of three tries."""
        for _ in range(3):
            begun = time.monotonic()
            await x.connection.send(b"%x\r\n%b\r\n" % (len(_PROBE), _PROBE), x.limit)
            while not (part := await x.some()).endswith(b"\n"):
                if not part:
                    raise ConnectionResetError(f"{x.node.text} ended the connection")
            if time.monotonic() - begun < _DELAY:
                return
        raise TimeoutError(f"{x.node.text} delays each line")

    def is_over(self) -> bool:
        return self._over

    def retire(self) -> None:
        self._over = True

    async def send(self, line: Line) -> None:
        with self._numbers:
            self._last += 1
            number = self._last
            self._open[number] = line
        self._out.append((number, line))
        await self._send_all()
        if self._ended:
            self._end(ConnectionResetError("the connection was closed"))

    async def _send_all(self) -> None:
        """Send the lines of all callers, unless one of them does so already."""
        while self._out and self._turn.acquire(blocking=False):
            interrupted = True
            try:
                await self._caller.io.sleep(0)  # so that other callers can add theirs
                await self._flush()
                interrupted = False
            except OSError:
                interrupted = False
                self._x.connection.abort()  # read fails the lines
                return
            finally:
                self._turn.release()
                if interrupted:  # this caller gives up, but the others rely on it
                    self._caller.io.spawn("cairn-append", self._send_all())

    async def _flush(self) -> None:
        parts: list[bytes] = []
        while self._out:
            number, line = self._out.popleft()
            line.sent = True
            parts.append(b'{"request":%d,%b}\n' % (number, line.members))
        data = b"".join(parts)
        if data:
            await self._x.connection.send(b"%x\r\n%b\r\n" % (len(data), data), self._caller.options.attempt_timeout)

    async def read(self) -> None:
        """Pass answers to the callers until the connection ends."""
        self._x.limit = min(1.0, self._caller.options.attempt_timeout / 4)
        error: Exception = ConnectionResetError(f"{self.node.text} ended the connection")
        checked = time.monotonic()
        rest = b""
        try:
            with self._caller.lasting(self._x.connection):
                while True:
                    with contextlib.suppress(TimeoutError):
                        part = await self._x.some()
                        if not part:
                            break
                        *lines, rest = (rest + part).split(b"\n")
                        self._heard = time.monotonic()
                        for line in lines:
                            self._answer(self._caller.decode(line))
                    if time.monotonic() - checked > self._x.limit:
                        checked = time.monotonic()
                        if self._is_done(checked):
                            break
        except (OSError, ValueError, CairnError) as broken:
            error = broken
        finally:
            self._over = self._ended = True
            self._end(error)

    def _is_done(self, now: float) -> bool:
        """Fail lines that have waited for too long. Tell whether the connection is idle, or silent."""
        limit = self._caller.options.attempt_timeout
        late = [number for number, line in self._open.copy().items() if now - line.since > limit]
        for number in late:
            if line := self._open.pop(number, None):
                line.fail(TimeoutError(f"{self.node.text} did not respond to an append within {limit:g} s"))
        if late and now - self._heard > limit:
            return True
        return not self._open and (self._over or now - self._heard > _IDLE)

    def _answer(self, answer: dict[str, Any]) -> None:
        line = self._open.pop(answer.get("request", 0), None)
        if line:
            line.answer = answer
            line.waiter.wake()

    def _end(self, error: Exception) -> None:
        """Fail all lines that have no answer."""
        while self._open:
            try:
                _, line = self._open.popitem()
            except KeyError:  # another thread was faster
                return
            line.fail(error)


class Batches:
    """Requests with many lines each, for nodes that answer them at their end. While one is under way, the next one
    gathers."""

    together = True

    def __init__(self, caller: Caller, node: Address, log: str) -> None:
        self.node = node
        self.log = log
        self._caller = caller
        self._until = time.monotonic() + _AGAIN
        self._out: deque[Line] = deque()
        self._turn = threading.Lock()

    def is_over(self) -> bool:
        return time.monotonic() > self._until

    def retire(self) -> None:
        self._until = 0

    async def send(self, line: Line) -> None:
        self._out.append(line)
        self._start()

    def _start(self) -> None:
        if self._out and self._turn.acquire(blocking=False):
            self._caller.io.spawn("cairn-batch", self._run())

    async def _run(self) -> None:
        try:
            while self._out:
                await self._batch()
        except BaseException:  # the client is closed
            while self._out:
                self._out.popleft().fail(ConnectionResetError("the client is closed"))
            raise
        finally:
            self._turn.release()
        self._start()  # if a line came at the last moment

    async def _batch(self) -> None:
        await self._caller.io.sleep(0)  # so that other callers can add their lines
        lines: list[Line] = []
        size = 0
        while self._out and len(lines) < _BATCH_LINES and size < _BATCH_BYTES:
            line = self._out.popleft()
            line.sent = True
            lines.append(line)
            size += len(line.members)
        body = b"".join(b"{%b}\n" % line.members for line in lines)
        request = Request(_PATH, "POST", body, {"Content-Type": "application/x-ndjson"}, self.log)
        try:
            response = await self._caller.attempt(self.node, request)
            answers = [self._caller.decode(text) for text in response.body.splitlines()]
            if len(answers) != len(lines):
                raise ConnectionResetError(f"{self.node.text} answered {len(lines)} lines with {len(answers)}")
        except BaseException as error:
            known = isinstance(error, (Refusal, OSError))
            for line in lines:
                line.fail(error if isinstance(error, Exception) and known else ConnectionResetError(f"{self.node.text}: {error!r}"))
            if isinstance(error, Exception):
                return
            raise
        for line, answer in zip(lines, answers):
            line.answer = answer
            line.waiter.wake()
