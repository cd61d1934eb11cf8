"""One run of a process's function. It reports what the function comes to, and a node decides: feature/process/DESIGN.md."""

from __future__ import annotations

import asyncio
import inspect
from collections import Counter
from collections.abc import Awaitable, Callable, Coroutine, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta, timezone
from typing import Any, NoReturn, TypeAlias, TypeVar

from ._appends import form_of
from ._event import Delivery, Event, datetime_of, new_id, reaction_id
from ._io import IO
from ._payload import payload
from ._process_decide import Decider, Deciding, Evaluate
from ._process_failure import Failure, log, restored, stored
from ._process_way import Ways
from ._reads import read_event
from ._times import seconds
from ._verdicts import Park, RetryIn, answer_of, reason_of
from .errors import InvalidEvent, InvalidRequest, TooLarge

T = TypeVar("T")

Document: TypeAlias = "dict[str, Any]"


@dataclass(slots=True)
class Step:
    """An attempt to do a step of a process."""

    key: str
    """The same each time the step is done. Send it along, so that receivers recognise repetitions."""
    attempt: int
    """1 if no earlier attempt has failed."""
    also: list[Event] = field(default_factory=lambda: [])
    """Events for other streams, which are appended together with the result."""
    position: int = 0
    """Includes everything that the process has appended or received so far. Pass it as min_position to read those events."""


Effect = Callable[[Step], Any]

# From this cluster version on, steps can have conditions, and all nodes mark the timeout of a wait.
_STEPS_VERSION = 10

# From this cluster version on, reports can have strict, removed, compensations and markers.
_STRICT_VERSION = 11

# The same report would always get one of these: it has no JSON form, or no node can read it.
_WRONG = (TypeError, ValueError, RecursionError, InvalidRequest, InvalidEvent, TooLarge)


@dataclass(frozen=True, slots=True)
class Worker:
    """One version of a program that runs processes."""

    name: str
    begins: str
    hears: list[str]
    function: Callable[[Run], object]
    io: IO
    schemas: Mapping[str, int]
    evaluate: Evaluate
    strict: bool = False
    removed: Sequence[str] = ()
    id: str = field(default_factory=new_id)
    ways: Ways = field(default_factory=Ways)


class Left(BaseException):
    """Leaves the function, for example because the process waits. `except Exception` does not catch it."""


class StepError(Exception):
    """A step raised an error, and will be done again."""


class Run:
    """A process while a worker has one of its events.

    send returns the reply to a report, with the id of the node's log as "log". is_over tells whether the worker ends, or another one
    may have the event."""

    begun: Event
    now: str
    """The time of the last outcome that the function got."""
    name: str = ""
    """That of the next wait."""

    def __init__(self, worker: Worker, delivery: Delivery, send: Callable[[Document], Awaitable[Document]], is_over: Callable[[], bool]) -> None:
        self._worker, self._delivery, self._send, self._is_over = worker, delivery, send, is_over
        self._reply: Document = {}
        """The last one."""
        self._past: list[Document] = []
        self._steps: dict[tuple[str, int], Document] = {}
        """The outcomes of steps in _past, by type and number."""
        self._pending: dict[int, int] = {}
        """The index in _past of each outcome to which the function has not come, by its position."""
        self._next = 0
        """The index behind the one to which it came last."""
        self._at = 0
        self._late_at = 0
        """The position of the last outcome if it did not advance workflow time, or 0."""
        self._zones: dict[int, timezone] = {}
        """The time zone object that read_time gave to the time of each such outcome, by its position."""
        self._key_names: dict[str, str] = {}
        """For each renamed or repeated step type, the name from which its idempotency keys derive."""
        self._changes: dict[str, int] = {}
        self._sites: dict[str, tuple[list[str], int]] = {}
        """For each marker, the places that have called it in the order of their first calls, and the index of the latest call's place."""
        self._iterations: dict[str, int] = {}
        """For each marker, the iteration that a call has stated last."""
        self._counts: Counter[tuple[str, str]] = Counter()
        self._undo: list[tuple[str, Effect]] = []
        self._way: list[str] = []
        """What the function came to, also in earlier runs of this worker."""
        self._gone = 0
        """How much of it in this run."""
        self._busy = ""
        """What is not done yet."""
        self._in_step = ""
        """The step whose effect is running."""
        self._awaited = True
        """Whether the function has begun to await that."""
        self._left = False
        self._error: Exception | None = None
        """Why it was left. None = the event is done, and a Failure = the process was cancelled."""

    async def handle(self) -> None:
        """Do what follows from the event. Raise what the group has to know."""
        # With asyncio this makes a task. A TaskGroup that ends with an error can leave its task marked as cancelled.
        await self._worker.io.together([self._handle()])
        if self._error:
            raise self._error

    async def _handle(self) -> None:
        try:
            await self._open()
            end = await self._call()
            self._come("its end")
            self._go("its end")
            self._busy = "its end"
            if end:
                await self._tell({"fails": {"undo": [type for type, _ in self._undo]}})
                while self._undo:
                    await self._step(*self._undo.pop(), undoes=True)
            await self._finish({"ends": end})
        except Left:
            pass
        finally:
            self._left = True  # also for tasks that the function has left behind

    async def _open(self) -> None:
        reply = await self._report({"opens": True})
        if (self._worker.strict or self._worker.removed) and reply.get("cluster_version", 0) < _STRICT_VERSION:
            self._leave(RetryIn(60, "strict and removed require cluster version 11: upgrade all nodes, then run 'cairn cluster upgrade'"))
        self.begun = read_event(reply["begun"], reply["log"], Event)
        self.now = self.begun.time
        self._past, self._changes = reply.get("past", []), reply.get("changes", {})
        self._key_names = reply.get("key_names", {})
        self._steps = {(outcome["step"], outcome.get("n", 0)): outcome for outcome in self._past if "step" in outcome}
        self._pending = {outcome["at"]: i for i, outcome in enumerate(self._past)}
        self._way = self._worker.ways.find(self.begun)
        # The node may have stored a marker that returned false in an earlier run, so a way is valid only for the same markers.
        # A rerun may also take another way than the failed run.
        markers = [f"{len(self._changes)} markers in rerun {reply.get('rerun', 0)}"]
        if self._way[:1] != markers:
            self._way[:] = markers
        self._gone = 1

    async def _call(self) -> Document:
        """Call the function, and return how it has ended. Once it was left, it makes no difference what it returns or raises."""
        try:
            if inspect.isgenerator(await answer_of(self._worker.function(self))):
                raise TypeError("the workflow function contains a yield, so it has not run")
        except BaseException as raised:
            errors = _members(raised)
            if not all(isinstance(one, (Exception, Left)) for one in errors):
                raise
            if not self._left:
                error = errors[0] if len(errors) == 1 else raised
                if isinstance(error, Failure):
                    return {"failure": reason_of(error, False)}
                self._leave(error if isinstance(error, Exception) else Park("the function used the handle of a different workflow"))
        if not isinstance(self._error, Failure):
            return {}
        del self._way[self._gone:]  # an earlier run may have come further
        reason, self._left, self._error = str(self._error), False, None
        return {"failure": reason}

    # What the function calls.

    def turn(self, what: str, work: Callable[[], Coroutine[Any, Any, T]]) -> Coroutine[Any, Any, T]:
        """Return what the function has to await before it comes to something else."""
        self._come(what)
        self._busy, self._awaited = what, False
        return self._await(work)

    async def _await(self, work: Callable[[], Coroutine[Any, Any, T]]) -> T:
        self._awaited = True
        try:
            return await work()
        except asyncio.CancelledError:  # a timeout of the function must not decide what follows
            self._note(StepError(f"{self._busy} was cancelled"))
            raise
        except Failure:
            raise
        except Exception as error:  # the function must not decide by what passes: a node that is busy, for example
            self._leave(error)
        finally:
            self._busy = ""

    def undo(self, type: str, do: Effect) -> None:
        if self._in_step:
            self._leave(Park(f"compensation {type} was registered inside step {self._in_step} and would be lost on replay: register it after the step"))
        if not self._left:
            self._undo.append((type, do))

    async def decide(self, type: str, decider: Decider) -> bool:
        deciding = Deciding(decider, self._worker.evaluate, self._worker.io)
        return bool(await self.do(type, lambda step: deciding.attempt(step.also), deciding=deciding))

    async def do(self, type: str, do: Effect, once: bool = False, deciding: Deciding | None = None) -> Any:
        """Return the result of a step. It is that of its event also if the step was done just now: the function gets the same
        each time."""
        outcome = await self._step(type, do, once=once, deciding=deciding)
        if "failure" in outcome:
            raise restored(outcome["failure"])
        return outcome.get("data")

    async def _step(self, type: str, do: Effect, once: bool = False, undoes: bool = False, deciding: Deciding | None = None) -> Document:
        """Return the outcome of a step, and do the step if it has none."""
        self._go(type)
        n = self._count("step", type)
        if (type, n) in self._steps:
            return self._got(self._steps[type, n])
        await self._yield()
        if self._is_over():
            self._leave(RetryIn(0, f"the worker stopped or lost its lease before {type}"))
        which: Document = {"type": type, "n": n, "once": once, "undoes": undoes}
        if deciding:
            if self._reply.get("cluster_version", 0) < _STEPS_VERSION:
                self._leave(RetryIn(60, f"{type}: a deciding step requires cluster version 10: upgrade all nodes, then run 'cairn cluster upgrade'"))
            which["decides"] = True
        key = reaction_id(self.begun, f"{self._worker.name}/{self._key_names.get(type, type)}", n)
        if type in self._key_names:
            which["key"] = key
        if once or not self._reply.get("ahead") or type.startswith(self._worker.name + "."):  # the node refuses such a type
            await self._tell({"starts": which})
        while True:
            reply = await self._attempt(which, key, do, deciding)
            if not reply.get("conflict"):
                return self._got(reply["outcome"])

    async def _attempt(self, which: Document, key: str, do: Effect, deciding: Deciding | None) -> Document:
        """Execute a step once, report its result and return the node's reply."""
        type, once = which["type"], which["once"]
        position = max(self._reply.get("position", 0), self._reply["last"], self._delivery.fence)
        step = Step(key, self._delivery.attempt, position=position)
        try:
            self._in_step = type
            data = await answer_of(do(step))
        except Failure as failure:
            return await self._tell({"did": which | {"failure": stored(failure)}})
        except Exception as error:
            if once and not isinstance(error, (Park, RetryIn)):  # the node parks the workflow, so the worker never sees the error
                log.error("the step %s failed for the event at position %d", type, self._delivery.position, exc_info=error)
            if once:
                await self._tell({"did": which | {"error": reason_of(error), "again": isinstance(error, RetryIn)}})
            if isinstance(error, RetryIn):
                self._leave(error)
            failed = Park(f"{type}: {reason_of(error, False)}") if isinstance(error, Park) else StepError(f"{type}: {reason_of(error)}")
            failed.__cause__ = error
            self._leave(failed)
        finally:
            self._in_step = ""
        unconfirmed = deciding is not None and deciding.unconfirmed
        try:
            also = [form_of(event, event.stream, self._worker.schemas) for event in step.also]
            did = which | {"data": payload(data), "also": also}
            if deciding:
                did["conditions"] = deciding.conditions
            return await self._report({"did": did}, unconfirmed=unconfirmed)
        except (*_WRONG, AttributeError) as refused:  # the last one: also has something else than events
            if unconfirmed:
                return {"conflict": True}
            return await self._tell({"did": which | {"unstorable": reason_of(refused, False)}})

    async def wait(self, types: Sequence[str], limit: str, when: object) -> Event | None:
        """Return the next event of these types, or None when the time is up. limit is a duration or a date; "" = there is none.
        when is the argument from which limit was formatted."""
        self._go("wait/" + "".join(types[:1]))
        next = self._past[self._next] if self._next < len(self._past) else {}
        if ((types or limit) and next.get("at") in self._pending and "step" not in next
                and (next.get("for", []), next.get("limit", ""), next.get("name", "")) == ([*types], limit, self.name)):
            outcome, self.name = self._got(next), ""
        else:
            outcome = await self._ask({"for": types, "limit": limit}, when)
        return None if self._timed_out(outcome) else read_event(outcome["event"], self._reply["log"], Event)

    async def sleep(self, limit: str, when: object) -> None:
        await self.wait((), limit, when)

    async def wait_row(self, projection: str, key: str, where: str, limit: str, when: object) -> Any:
        self._go("a row of " + projection)
        outcome = await self._ask({"row": {"projection": projection, "key": key, "where": where}, "limit": limit}, when)
        return None if self._timed_out(outcome) else outcome["row"]

    def _timed_out(self, outcome: Document) -> bool:
        if "event" in outcome or "row" in outcome:
            return False
        if not outcome.get("timed_out") and self._reply.get("cluster_version", 0) >= _STEPS_VERSION:
            raise RuntimeError("the node ended a wait without an event, a row or a timeout")
        return True

    async def _ask(self, wait: Document, when: object) -> Document:
        if self.name:  # older nodes refuse the member
            wait, self.name = wait | {"name": self.name}, ""
        await self._yield()
        report: Document = {"waits": wait}
        for late_at, zone in self._zones.items():
            if isinstance(when, datetime) and when.tzinfo is zone:  # any other deadline is absolute
                report["now_at"] = late_at
        return self._got((await self._tell(report))["outcome"])

    def _begins_iteration(self, name: str, site: str, iteration: int | None) -> bool:
        """Record a call to a marker. Return whether it is the first or states another iteration. If it states none, return whether it
        returns to the previous place or an earlier one."""
        if iteration is not None:
            previous = self._iterations.get(name)
            self._iterations[name] = iteration
            return iteration != previous
        sites, last = self._sites.get(name, ([], 0))
        if site not in sites:
            sites.append(site)
        self._sites[name] = sites, sites.index(site)
        return sites.index(site) <= last

    async def from_now_on(self, name: str, site: str, iteration: int | None) -> bool:
        n = self._count("change", name)
        if name not in self._changes and self._begins_iteration(name, site, iteration):
            self._changes |= (await self._tell({"reaches": {"name": name, "n": n}})).get("changes", {})
        return name in self._changes and n >= self._changes[name]

    async def restart(self, state: object) -> NoReturn:
        self._go("a restart")
        await self._yield()
        try:
            state = payload(state)
        except _WRONG as refused:
            self._leave(Park(f"the state of the restart can't be stored: {refused}"))
        await self._finish({"restarts": {"state": state}})

    # Where the function is.

    def _count(self, kind: str, name: str) -> int:
        """Return how often the function came to something before."""
        self._counts[kind, name] += 1
        return self._counts[kind, name] - 1

    def read_time(self) -> datetime:
        """Return workflow time. It lags after a step that a deployment inserted, so the node postpones deadlines that are computed from
        it. Such a time gets its own UTC object, which arithmetic passes on and by which _ask recognizes those deadlines."""
        now = datetime_of(self.now)
        if not self._late_at:
            return now
        return now.replace(tzinfo=self._zones.setdefault(self._late_at, timezone(timedelta(0), "UTC")))

    def _got(self, outcome: Document) -> Document:
        self._late_at = outcome["at"] if outcome.get("late") else 0
        self.now, self._at = outcome["time"], outcome.get("at", self._at)
        if self._at in self._pending:
            self._next = self._pending.pop(self._at) + 1
        return outcome

    def _come(self, to: str) -> None:
        self._check()
        if self._busy:
            rule = "run steps and waits sequentially" + ("" if self._awaited else ", and with AsyncCairn be async and await each call")
            self._leave(Park(f"the function reached {to} before {self._busy} had completed: it must {rule}"))

    async def _yield(self) -> None:
        """Let other tasks of the function run, so that a second call is noticed before the first one has an effect."""
        await self._worker.io.sleep(0)
        self._check()

    def _go(self, to: str) -> None:
        """Note what the function comes to. In each run it comes to the same."""
        if self._gone == len(self._way):
            self._way.append(to)
        elif (before := self._way[self._gone]) != to:
            self._leave(Park(f"the function is not deterministic: this replay reached {to}, but an earlier run reached {before}. Outside of steps it "
                             "must not depend on the clock, random values or mutable configuration: read these values in a step"))
        self._gone += 1

    def _check(self) -> None:
        if self._left:  # this is a finally block, or another task, or the function has caught Left
            raise Left

    def _note(self, error: Exception | None) -> None:
        """Note that the function is left. The first reason counts."""
        if not self._left:
            self._left, self._error = True, error

    def _leave(self, error: Exception | None = None) -> NoReturn:
        self._note(error)
        raise Left

    # Reports.

    async def _finish(self, what: Document) -> NoReturn:
        """Report an end or a restart."""
        try:
            await self._tell(what)
            self._leave()
        finally:
            if self._left and not self._error:
                self._worker.ways.forget(self.begun)

    async def _tell(self, what: Document) -> Document:
        """Report something, and leave the process to a person if that is never possible."""
        try:
            return await self._report(what)
        except _WRONG as refused:
            self._leave(Park(f"an event of the workflow can't be stored: {refused}"))

    async def _report(self, what: Document, *, unconfirmed: bool = False) -> Document:
        """Return the reply to a report, unless it says to leave."""
        self._check()
        worker, delivery = self._worker, self._delivery
        report: Document = {"begins": worker.begins, "hears": worker.hears, "worker": worker.id, "position": delivery.position,
                            "fence": delivery.fence, "attempt": delivery.attempt}
        if self._reply:
            report |= {"last": self._reply["last"], "left": [*self._pending], "at": self._at, "now": self.now}
        if self._reply.get("cluster_version", 0) >= _STRICT_VERSION or (self._reply and worker.strict):
            report |= {"strict": worker.strict, "removed": worker.removed, "compensations": [*dict(self._undo)]}
            report["markers"] = {name: count for (kind, name), count in self._counts.items() if kind == "change"}
        self._reply = await self._send(report | what)
        if leave := self._reply.get("leave"):
            if unconfirmed and leave["how"] == "park":  # invalid events are rejected before the conditions can show a stale read
                return {"conflict": True}
            reason = leave.get("reason", "")
            errors = {"done": None, "settled": None, "retry": RetryIn(seconds(leave.get("in", "")), reason), "undo": Failure(reason)}
            self._leave(errors.get(leave["how"], Park(reason)))
        self._check()
        return self._reply


def _members(error: BaseException) -> list[BaseException]:
    """Return the errors that a TaskGroup has put together, or else the error itself. Python 3.10 has no class for such groups."""
    if not any(kind.__name__ == "BaseExceptionGroup" for kind in type(error).__mro__):
        return [error]
    return [member for one in getattr(error, "exceptions") for member in _members(one)]
