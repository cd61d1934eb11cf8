"""Processes without a cluster, for tests. `cairn process test` decides as a node does: feature/process/DESIGN.md."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import functools
import inspect
import subprocess
import weakref
from collections import Counter
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta
from typing import Any, TypeAlias, cast

from ._aio import AsyncIO
from ._appends import form_of
from ._blocking import BlockingIO, run
from ._event import Delivery, Event, datetime_of
from ._json import decoder, encode
from ._payload import payload
from ._process import AsyncProcess, Process
from ._process_decide import evaluate_in_test
from ._process_run import Document, Run, Worker
from ._reads import read_event, texts
from ._test_binary import cairn_binary
from ._times import parse_time
from ._verdicts import reason_of

Function: TypeAlias = "Callable[[Process], None] | Callable[[AsyncProcess], Awaitable[None]]"

_decode = decoder(decimals=False)

_CRASHED = {"how": "retry", "in": "0s", "reason": "crashed"}


class _Crash(Exception):
    """The worker crashes, and the event comes again."""


class _Test:
    """What ProcessTest and AsyncProcessTest share."""

    def __init__(
        self, name: str, function: Function, *, key: str, begins: str, hears: str | Iterable[str] = (),
        crash: Callable[[str], bool] = lambda step: False, strict: bool = False, removed: str | Iterable[str] = (),
    ) -> None:
        self._name, self._key, self._crash = name, key, crash
        self._rules = _Rules()
        self._asked: set[tuple[int, str, int]] = set()
        """The steps for which crash was called: the position of begun, their type and their number."""
        self._errors: list[Exception] = []
        """Why events are parked."""
        self._failed: Counter[int] = Counter()
        """How many attempts have failed, by the position of the event."""
        self._handling = False
        """Whether a workflow function is running."""
        self.deploy(function, begins=begins, hears=hears, strict=strict, removed=removed)

    def deploy(
        self, function: Function, *, begins: str | None = None, hears: str | Iterable[str] | None = None,
        strict: bool | None = None, removed: str | Iterable[str] | None = None,
    ) -> None:
        """Replace the program by a new version. Processes go on with it when they wake next. What is left out stays as it was."""
        begins = self._worker.begins if begins is None else begins
        hears = self._worker.hears if hears is None else texts(hears)
        strict = self._worker.strict if strict is None else strict
        removed = self._worker.removed if removed is None else texts(removed)
        self._rules.ask({"define": {"name": self._name, "key": self._key, "begins": begins, "hears": hears}})
        call = cast("Callable[[Any], object]", function)
        self._worker: Worker
        io: AsyncIO | BlockingIO = AsyncIO() if inspect.iscoroutinefunction(function) else BlockingIO()
        evaluate = functools.partial(evaluate_in_test, self._rules.ask, io)
        if isinstance(io, AsyncIO):
            self._worker = Worker(self._name, begins, hears, lambda run: call(AsyncProcess(run)), io, {}, evaluate, strict, removed)
        else:
            self._worker = Worker(self._name, begins, hears, lambda run: call(Process(AsyncProcess(run))), io, {}, evaluate, strict, removed)

    def now(self) -> datetime:
        """Return the time of the test's clock."""
        return datetime_of(self._rules.now)

    def read(self, stream: str) -> list[Event]:
        """Return the events of a stream, such as fulfil-7 for the process of order:7."""
        return [*self._rules.streams.get(stream, ())]

    async def _append(self, events: Iterable[Event]) -> None:
        for event in events:
            self._rules.ask({"append": [form_of(event, event.stream or "test", {})]})
        await self._retry()

    async def _advance(self, time: timedelta | str) -> None:
        kind, delay = parse_time(time)
        if kind != "in":
            raise ValueError(f"advance takes a timedelta or a duration such as '7d', got {time!r}")
        await self._hand_out(delay)
        await self._retry()

    async def _set_row(self, projection: str, key: str, state: object) -> None:
        self._rules.ask({"row": {"projection": projection, "key": key, "state": payload(state)}})
        await self._retry()

    async def _retry(self) -> None:
        if self._handling:  # a step has made the call, so the outer call continues once the step's workflow is suspended
            return
        self._unpark()
        await self._hand_out("0s")
        if self._errors:
            raise self._errors[0]

    def _unpark(self) -> None:
        if self._errors:
            self._errors = []
            self._rules.ask({"retry": True})

    async def _hand_out(self, left: str) -> None:
        """Handle the events that are due in this time. What has gone wrong is tried again each time the clock has moved."""
        before = self._rules.now
        while "delivery" in (answer := self._rules.ask({"next": left})):
            left, due = answer.get("left", "0s"), answer["delivery"]
            if self._rules.now != before:
                before = self._rules.now
                self._unpark()
            position = due["position"]
            how = await self._handle(Delivery("", position=position, fence=due["fence"], attempt=1 + self._failed[position]))
            self._rules.ask({"settle": {"position": position} | how})

    async def _handle(self, delivery: Delivery) -> Document:
        """Run the function once, and return how the event is settled."""

        async def send(report: Document) -> Document:
            if "data" in (did := report.get("did", {})) and (step := (process.begun.position, did["type"], did["n"])) not in self._asked:
                self._asked.add(step)
                if self._crash(did["type"]):
                    raise _Crash
            reply: Document = self._rules.ask({"report": report})["reply"]
            if reply.get("leave") == _CRASHED:
                raise _Crash
            return reply | {"log": ""}

        process = Run(self._worker, delivery, send, lambda: False)
        self._handling = True
        try:
            await process.handle()
        except _Crash:
            return _CRASHED
        except Exception as error:
            self._errors.append(error)
            self._failed[delivery.position] += 1
            return {"how": "park", "reason": reason_of(error)}
        finally:
            self._handling = False
        return {"how": "done"}


class ProcessTest(_Test):
    """Runs processes without a cluster, for tests. It has the arguments of Cairn.process.

    It starts the program cairn, from the variable CAIRN_BIN or else from PATH, and ends it when the test is collected. That program
    keeps events in memory, and has a clock of its own. The worker crashes after each step and each wait, and goes on from there.
    So a function that depends on the time or on chance outside of steps is found here.

    crash is called with the type of each step that was done, before its event is stored. If it returns True, the worker crashes
    there, and the step is done again with the same key. It is called once for each step.

    An async function runs in an event loop of its own, also inside an async test. If its steps use what belongs to the test's loop,
    such as a connection, use AsyncProcessTest.
    """

    def append(self, *events: Event) -> None:
        """Append events, and run the processes that they wake until all wait or have ended. Events need no stream.

        If a step fails, or a process needs a person, that error is raised. The next call tries again."""
        self._run(self._append(events))

    def advance(self, time: timedelta | str) -> None:
        """Move the clock on. Processes whose time is up meanwhile go on, as in append."""
        self._run(self._advance(time))

    def set_row(self, projection: str, key: str, state: object) -> None:
        """Have a row fulfil the condition of each wait for it, from now on. Processes that wait for it go on, as in append."""
        self._run(self._set_row(projection, key, state))

    def retry(self) -> None:
        """Run the processes again whose step has failed, or that need a person, as in append."""
        self._run(self._retry())

    def _run(self, work: Coroutine[Any, Any, None]) -> None:
        if not isinstance(self._worker.io, AsyncIO):
            run(work)
        elif _has_loop():  # a thread can run only one
            context = contextvars.copy_context()
            with ThreadPoolExecutor(1) as other:
                other.submit(lambda: context.run(lambda: asyncio.run(work))).result()
        else:
            asyncio.run(work)


class AsyncProcessTest(_Test):
    """ProcessTest for async tests: the function runs in the test's event loop. Await append, advance, set_row and retry, one after the other."""

    async def append(self, *events: Event) -> None:
        await self._append(events)

    async def advance(self, time: timedelta | str) -> None:
        await self._advance(time)

    async def set_row(self, projection: str, key: str, state: object) -> None:
        await self._set_row(projection, key, state)

    async def retry(self) -> None:
        await self._retry()


def _has_loop() -> bool:
    """Tell whether an event loop runs in this thread."""
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True


class _Rules:
    """The program `cairn process test`, and what it has said."""

    def __init__(self) -> None:
        self.now = ""
        self.streams: dict[str, list[Event]] = {}
        self._program = cairn_binary()
        try:
            self._child = subprocess.Popen([self._program, "process", "test"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        except OSError as error:
            raise RuntimeError(f"ProcessTest needs the cairn binary, but can't start {self._program!r}: {error.strerror}. Install it in "
                               "a directory of PATH, or set CAIRN_BIN to its path") from None
        self._end = weakref.finalize(self, _end, self._child)  # also at exit

    def ask(self, request: Document) -> Document:
        assert self._child.stdin and self._child.stdout
        line = encode(request).encode() + b"\n"
        try:
            self._child.stdin.write(line)
            self._child.stdin.flush()
            answer: Document = _decode(self._child.stdout.readline())
        except (OSError, ValueError):
            self._end()
            raise RuntimeError(f"'{self._program} process test' did not respond. If that binary is older than this client, install a "
                               "newer one, or set CAIRN_BIN to its path") from None
        self.now = answer.get("now", self.now)
        for document in answer.get("events", ()):
            event = read_event(document, "", Event)
            self.streams.setdefault(event.stream, []).append(event)
        if "error" in answer:
            raise ValueError(answer["error"])
        return answer


def _end(child: subprocess.Popen[bytes]) -> None:
    # Its input may stay open in a process that was forked, so it is not enough to close that.
    with contextlib.suppress(BrokenPipeError), child:
        child.kill()
