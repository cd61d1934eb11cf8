"""Processes: functions that survive crashes."""

from __future__ import annotations

import functools
import inspect
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from datetime import datetime
from typing import Any, NoReturn, TypeVar, overload

from ._aggregate import Aggregate
from ._appends import MAX_PAUSE, PASSING, Held, lease_of
from ._blocking import run
from ._decide import OMITTED, Decides
from ._event import Delivery, Event, rfc3339
from ._json import encode
from ._process_decide import Decider
from ._process_run import Document, Run, Step, Worker
from ._reads import query_of, texts
from ._requests import CHANGE_LIMIT, Request, path, with_query
from ._times import When, parse_time
from ._trace import current_trace
from ._verdicts import Park, RetryIn
from ._work import Stop, Works, log
from ._writes import Write, Writes
from .errors import AlreadySettled, Forbidden, InvalidRequest, LeaseLost, LogChanged, NotFound
from .types import Condition, Query, QueryItem

S = TypeVar("S")
T = TypeVar("T")


def _call_site() -> str:
    """Return the file and line from which the application has called into this module."""
    frame = inspect.currentframe()
    while frame and frame.f_globals is globals():
        frame = frame.f_back
    return f"{frame.f_code.co_filename}:{frame.f_lineno}" if frame else ""


class AsyncProcess:
    """A process of AsyncCairn. It has the members of Process: await its methods, one after the other. Only now, named and
    on_failure are not awaited."""

    def __init__(self, run: Run) -> None:
        self._run = run

    @property
    def begun(self) -> Event:
        return self._run.begun

    def now(self) -> datetime:
        return self._run.read_time()

    def do(self, type: str, step: Callable[[Step], Awaitable[T]]) -> Coroutine[Any, Any, T]:
        return self._run.turn(type, lambda: self._run.do(type, step))

    def do_once(self, type: str, step: Callable[[Step], Awaitable[T]]) -> Coroutine[Any, Any, T]:
        return self._run.turn(type, lambda: self._run.do(type, step, once=True))

    @overload  # mypy cannot infer the state from a union of both forms of begin
    def decide(
        self, type: str, streams: str | Iterable[str] = (), *, begin: Callable[[], S], fold: Callable[[S, Event], S | Awaitable[S]] | None = None,
        decide: Callable[[S], Event | Iterable[Write] | Awaitable[Event | Iterable[Write]]], query: Iterable[QueryItem] | Query = (),
        aggregate: Aggregate[S] | None = None, row: tuple[str, str] | None = None, fail_on_erased: bool = False,
    ) -> Coroutine[Any, Any, bool]: ...

    @overload
    def decide(
        self, type: str, streams: str | Iterable[str] = (), *, begin: S = OMITTED, fold: Callable[[S, Event], S | Awaitable[S]] | None = None,
        decide: Callable[[S], Event | Iterable[Write] | Awaitable[Event | Iterable[Write]]], query: Iterable[QueryItem] | Query = (),
        aggregate: Aggregate[S] | None = None, row: tuple[str, str] | None = None, fail_on_erased: bool = False,
    ) -> Coroutine[Any, Any, bool]: ...

    def decide(
        self, type: str, streams: str | Iterable[str] = (), *, begin: Any = OMITTED, fold: Callable[[S, Event], S | Awaitable[S]] | None = None,
        decide: Callable[[S], Event | Iterable[Write] | Awaitable[Event | Iterable[Write]]], query: Iterable[QueryItem] | Query = (),
        aggregate: Aggregate[S] | None = None, row: tuple[str, str] | None = None, fail_on_erased: bool = False,
    ) -> Coroutine[Any, Any, bool]:
        decider = Decider(texts(streams), query_of(query or {}), begin, fold, aggregate, row, fail_on_erased, decide)
        return self._run.turn(type, lambda: self._run.decide(type, decider))

    def on_failure(self, type: str, step: Callable[[Step], Awaitable[object]]) -> None:
        self._run.undo(type, step)

    def named(self, name: str) -> AsyncProcess:
        self._run.name = name
        return self

    @overload
    def wait(self, *types: str, within: None = None) -> Coroutine[Any, Any, Event]: ...

    @overload
    def wait(self, *types: str, within: When) -> Coroutine[Any, Any, Event | None]: ...

    def wait(self, *types: str, within: When | None = None) -> Coroutine[Any, Any, Any]:
        return self._run.turn("a wait", lambda: self._run.wait(types, _limit(within), within))

    def wait_until(self, date: datetime, *types: str) -> Coroutine[Any, Any, Event | None]:
        return self._run.turn("a wait", lambda: self._run.wait(types, rfc3339(date), date))

    def wait_row(self, projection: str, key: str, where: str, *, within: When | None = None) -> Coroutine[Any, Any, Any]:
        return self._run.turn("a wait", lambda: self._run.wait_row(projection, key, where, _limit(within), within))

    def sleep(self, time: When) -> Coroutine[Any, Any, None]:
        return self._run.turn("a wait", lambda: self._run.sleep(parse_time(time)[1], time))

    def sleep_until(self, date: datetime) -> Coroutine[Any, Any, None]:
        return self._run.turn("a wait", lambda: self._run.sleep(rfc3339(date), date))

    def from_now_on(self, name: str, *, iteration: int | None = None) -> Coroutine[Any, Any, bool]:
        site = _call_site()
        return self._run.turn("from_now_on", lambda: self._run.from_now_on(name, site, iteration))

    def restart(self, state: object) -> Coroutine[Any, Any, NoReturn]:
        return self._run.turn("a restart", lambda: self._run.restart(state))


class Process:
    """A process while a worker has it. The function that Cairn.process runs gets it, and only its thread may use it."""

    def __init__(self, process: AsyncProcess) -> None:
        self._process = process

    @property
    def begun(self) -> Event:
        """The event with which the process began. After restart, its data is the state."""
        return self._process.begun

    def now(self) -> datetime:
        """Return the time of the last step or wait, by the cluster's clock. At first it is that of begun. It is the same each time
        the function runs, so the function may depend on it."""
        return self._process.now()

    def do(self, type: str, step: Callable[[Step], T]) -> T:
        """Do a step, and append what it returns as an event of this type. If the step has an event already, only return its
        data. The step may return whatever an event's data may be, and do returns it as JSON has it: a tuple becomes a list, and a
        dataclass or a Pydantic model becomes a dict.

        If step raises a Failure, do raises one with the same class and text, now and when the function runs again. After any other
        error the step is done again, later each time. RetryIn names the pause, and Park leaves the process to a person.

        If a guard or a schema refuses the result, the process waits for a person, because the step was done. A step that returns None
        or {} has no other effect than its events of also: if a guard refuses these, do raises a Failure."""
        return run(self._process.do(type, _awaitable(step)))

    def do_once(self, type: str, step: Callable[[Step], T]) -> T:
        """Do a step that must not be done twice. An event is appended before it. If nobody knows whether the step has happened,
        because its worker crashed or step raised an error, the process waits for a person. RetryIn says that it has not
        happened, and can be done again."""
        return run(self._process.do_once(type, _awaitable(step)))

    @overload  # mypy cannot infer the state from a union of both forms of begin
    def decide(
        self, type: str, streams: str | Iterable[str] = (), *, begin: Callable[[], S], fold: Callable[[S, Event], S] | None = None,
        decide: Callable[[S], Event | Iterable[Write]], query: Iterable[QueryItem] | Query = (),
        aggregate: Aggregate[S] | None = None, row: tuple[str, str] | None = None, fail_on_erased: bool = False,
    ) -> bool: ...

    @overload
    def decide(
        self, type: str, streams: str | Iterable[str] = (), *, begin: S = OMITTED, fold: Callable[[S, Event], S] | None = None,
        decide: Callable[[S], Event | Iterable[Write]], query: Iterable[QueryItem] | Query = (),
        aggregate: Aggregate[S] | None = None, row: tuple[str, str] | None = None, fail_on_erased: bool = False,
    ) -> bool: ...

    def decide(
        self, type: str, streams: str | Iterable[str] = (), *, begin: Any = OMITTED, fold: Callable[[S, Event], S] | None = None,
        decide: Callable[[S], Event | Iterable[Write]], query: Iterable[QueryItem] | Query = (),
        aggregate: Aggregate[S] | None = None, row: tuple[str, str] | None = None, fail_on_erased: bool = False,
    ) -> bool:
        """Do a step that handles a command, with the arguments of Cairn.decide. The events that decide returns are appended atomically
        with the step's result, and only if the state is unchanged. After a conflict, the step reads and decides again. Return whether
        it appended any events, also on replay.

        The result is stored as an event of this type whatever the decision is, so type must differ from the types of the decided events.
        A Failure of decide, or a guard's rejection, raises a Failure. Other errors are handled as in do. decide cannot return timers,
        because a process has waits for that. It requires cluster version 10."""
        return run(self._process.decide(type, streams, begin=begin, fold=fold, decide=decide, query=query, aggregate=aggregate, row=row,
                                        fail_on_erased=fail_on_erased))

    def on_failure(self, type: str, step: Callable[[Step], object]) -> None:
        """Name a step that undoes an earlier one. If the function ends with a Failure, these steps are done, the last one first.
        If one of them fails for good, the process waits for a person.

        Calling this inside a step parks the process, because a replay skips completed steps and would lose the registration."""
        self._process.on_failure(type, _awaitable(step))

    def named(self, name: str) -> Process:
        """Give the next wait or sleep a name: p.named("trial").sleep(time). After a deploy the nodes then know which wait is which,
        whatever their limits are. All rounds of a loop have the same name. It needs nodes of release 0.5."""
        self._process.named(name)
        return self

    @overload
    def wait(self, *types: str, within: None = None) -> Event: ...

    @overload
    def wait(self, *types: str, within: When) -> Event | None: ...

    def wait(self, *types: str, within: When | None = None) -> Event | None:
        """Return the next event of these types, or None if none comes in time. Each event since the process began is returned
        once, also if it came before the wait. The time counts from when the process first comes to the wait."""
        return run(self._process.wait(*types, within=within) if within is not None else self._process.wait(*types))

    def wait_until(self, date: datetime, *types: str) -> Event | None:
        """Return the next event of these types, or None if none comes until a date, which needs a time zone. Later events don't
        count, also if no worker ran meanwhile."""
        return run(self._process.wait_until(date, *types))

    def wait_row(self, projection: str, key: str, where: str, *, within: When | None = None) -> Any:
        """Return the state of a row as soon as it fulfils a condition, such as "state.left > 0", or None if it doesn't in time."""
        return run(self._process.wait_row(projection, key, where, within=within))

    def sleep(self, time: When) -> None:
        """Wait for a time."""
        run(self._process.sleep(time))

    def sleep_until(self, date: datetime) -> None:
        """Wait until a date, which needs a time zone."""
        run(self._process.sleep_until(date))

    def from_now_on(self, name: str, *, iteration: int | None = None) -> bool:
        """Tell whether a change of the program is in force. It is not in the part of the function that the process had passed
        before the change. So a step that is added to a monthly loop under this condition isn't done for the months that are past.

        If a change calls it from several places, pass iteration: the counter of the affected loop, or 0 outside of loops. The result
        then changes to true only when iteration differs from that of the previous call. Without it, loops are inferred from the calling
        lines, and a conditional call or a helper function can look like the next iteration."""
        return run(self._process.from_now_on(name, iteration=iteration))

    def restart(self, state: object) -> NoReturn:
        """Have the function begin anew, with a state as the data of begun, and without the steps that were done. Events that no
        wait has returned stay. Use it after some thousand steps, because a process reads all of them each time it wakes."""
        run(self._process.restart(state))
        raise AssertionError("restart has returned")


def _awaitable(step: Callable[[Step], T]) -> Callable[[Step], Coroutine[Any, Any, T]]:
    async def do(attempt: Step) -> T:
        return step(attempt)

    return do


def _limit(within: When | None) -> str:
    return "" if within is None else parse_time(within)[1]


class Processes(Works, Decides):
    """The methods about processes."""

    async def define_process(self, name: str, *, key: str, begins: str, hears: str | Iterable[str] = ()) -> None:
        """Define processes, and return. From then on each event of the type begins has its process, also if no worker runs yet.

        process does that too, but it doesn't return, and earlier events begin nothing. So call this before the program takes
        requests, if it runs process in a task or a thread. The arguments are those of process."""
        hears = texts(hears)
        self._caller.options.pinned.check([begins, *hears])
        body = encode({"key": key, "begins": begins, "hears": hears}).encode()
        try:
            group = await self._caller.fetch(Request(path("groups", name)))
            known, old_start = group["match"].get("types", []), group.get("begins")
        except (NotFound, Forbidden, InvalidRequest):  # the definition request reports a missing permission or an invalid name
            known, old_start = None, None
        try:
            await self._caller.fetch(Request(path("processes", name), "PUT", body, leader=True, write=True, limit=CHANGE_LIMIT))
        except InvalidRequest as refused:
            raise ValueError(refused.detail) from None
        except NotFound as refused:
            detail = f"node {refused.node} is too old to run the workflows of this client: upgrade the nodes first"
            raise NotFound({**refused.document, "detail": detail}, refused.node, refused.as_of) from None
        if known and (added := sorted({begins, f"{name}.Woken", *hears}.difference(known))):
            log.warning("this worker added %s to the definition of workflow %s; update your definitions folder, if any", ", ".join(added), name)
        if old_start and old_start != begins:
            log.warning("this worker changed the start type of workflow %s from %s to %s; update your definitions folder, if any", name, old_start, begins)

    async def process(
        self, name: str, function: Callable[[AsyncProcess], Awaitable[None]], *, key: str, begins: str, hears: str | Iterable[str] = (),
        parallel: int = 1, worker: str = "", stop: Stop | None = None, strict: bool = False, removed: str | Iterable[str] = (),
    ) -> None:
        """Run processes, as Cairn.process does. function is an async function, and gets an AsyncProcess."""
        itself = Worker(name, begins, texts(hears), lambda run: function(AsyncProcess(run)), self._caller.io, self._caller.options.schemas,
                        self._evaluate, strict, texts(removed))
        await self.define_process(name, key=key, begins=begins, hears=itself.hears)

        async def handle(event: Delivery) -> None:
            held = self._handled[lease_of(event)]
            await Run(itself, event, functools.partial(self._report, held), held.is_over).handle()

        # Most events only have a process wait on. One whose step takes minutes must not hold up others.
        await self._work(name, handle, parallel, worker, stop, erased=True, most=1)

    async def _evaluate(self, d: Decider, local: bool) -> tuple[Writes, list[Condition]]:
        source = self._source(d.streams, d.query, d.begin, d.fold, d.aggregate, d.row, fail_on_erased=d.fail_on_erased, local=local)
        await source.refresh(True)
        decided = await self._decided(source, d.decide)
        if isinstance(decided, Exception):
            raise decided
        return decided, source.conditions()

    async def _report(self, held: Held, report: Document) -> Document:
        """Send a report until the cluster has decided: the effect of a step would be repeated otherwise."""
        pinned = self._caller.options.pinned
        try:
            pinned.check(report.get("waits", {}).get("for", ()))
        except ValueError as error:
            raise Park(str(error)) from None  # a retry would reach the same wait
        pinned.check(event["type"] for event in report.get("did", {}).get("also", ()))  # the type of the step's result needs no pin
        target = with_query(path("processes", held.event.group, "report"), {"schema": self._caller.schemas()})
        request = Request(target, "POST", encode(report).encode(), current_trace(), log=held.event.log, position=held.event.fence,
                          leader=True, write=True)
        while not held.lost:
            try:
                response = await self._caller.do(request)
            except (*PASSING, LeaseLost, AlreadySettled, LogChanged) as error:
                if held.is_over() or not isinstance(error, PASSING):
                    held.refused = error
                    raise
                await self._caller.io.sleep(MAX_PAUSE)
                continue
            reply: Document = self._caller.decode(response.body)
            held.settled = reply.get("leave", {}).get("how") == "settled"
            return reply | {"log": response.log}
        raise RetryIn(0, "another worker may hold the lease of the workflow")
