"""The two clients: Cairn blocks, AsyncCairn is for asyncio. Both run the same code."""

from __future__ import annotations

import functools
import inspect
import os
import ssl
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Generator, Iterable, Mapping
from types import TracebackType
from typing import Any, Concatenate, ParamSpec, TypeVar, overload

from ._address import addresses
from ._aggregate import Aggregate
from ._aio import AsyncIO
from ._blocking import BlockingIO, iterate, run
from ._calls import Caller
from ._decide import OMITTED, Decision, S
from ._deletions import Deletions
from ._erase import Erases
from ._event import Delivery, Event
from ._follow import Follows
from ._follow_rows import FollowsRows
from ._groups import Groups
from ._io import IO
from ._loaded import Loaded
from ._lookups import Lookups
from ._pinned import PinnedTypes
from ._process import AsyncProcess, Process, Processes
from ._process_commands import ProcessCommands
from ._process_status import ProcessStatuses
from ._projections import Projections
from ._requests import Options, checked_token
from ._schemas import Schemas
from ._shared import Sharing
from ._timers import Timers
from ._work import Answer, Stop
from ._writes import Write
from .types import Query, QueryItem

P = ParamSpec("P")
T = TypeVar("T")


class Client(Deletions, Erases, Follows, FollowsRows, ProcessStatuses, Groups, Lookups, Processes, ProcessCommands, Projections, Schemas, Timers):
    def __init__(self, io: IO, options: Options) -> None:
        super().__init__(Caller(io, options))
        self._sharing = Sharing(self._caller)
        self._appending = []
        self._handled = {}

    async def close(self) -> None:
        """Close all connections. What still follows or works ends with Closed."""
        self._sharing.close()
        self._caller.close()
        await self._caller.io.end()


class AsyncCairn(Client):
    """A client of one cluster, for asyncio. Any number of tasks may use it at once.

    It has the options and the methods of Cairn. Await them, and iterate with async for. Each function that they take may be an
    async one.
    """

    def __init__(
        self, nodes: str | Iterable[str] | None = None, *, token: str | Callable[[], str | Awaitable[str]] | None = None,
        ca: str | os.PathLike[str] | None = None, schemas: Mapping[str, int] | None = None, decimals: bool = False,
        attempt_timeout: float = 3, retry_for: float = 30, fixed: bool = False, session_reads: bool = False, record_decisions: bool = False,
        pinned_types_only: bool = False,
    ) -> None:
        options = _options(nodes, token, ca, schemas, decimals, attempt_timeout, retry_for, fixed, session_reads, record_decisions, pinned_types_only)
        super().__init__(AsyncIO(), options)

    async def __aenter__(self) -> AsyncCairn:
        return self

    async def __aexit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        await self.close()


class Cairn:
    """A client of one cluster. Any number of threads may use it at once.

    nodes are the addresses of some nodes, such as http://127.0.0.1:7010 or unix:/run/cairn.sock; the client finds the
    others. Without them, CAIRN_NODE has them. token, or CAIRN_TOKEN, identifies the program. ca, or CAIRN_CA, is the
    file with the certificate of the authority that the nodes' certificates are from.

    For a token that changes while the program runs, token may be a function, such as Path("token").read_text. It is called
    for each request, also by several threads at once, and should be quick. If it fails, the call raises Unauthenticated.

    schemas has the numbers of the schemas that the program was written for, by event type. decimals has numbers with a
    fraction read as Decimal. A node may send nothing for attempt_timeout seconds before another one is tried, and a
    call is tried again for up to retry_for seconds. While the token is over its rate or paused, a call waits for as long as
    that takes.

    pinned_types_only rejects event types that schemas does not list, so that a misspelt type is neither stored nor searched for. It
    applies to appends, conditions, timers, filters and queries, and to the events that a workflow waits for or appends besides the results
    of its steps. The ValueError names the nearest listed type. With this option, schemas lists a type that has no schema with version 0.

    fixed disables discovery, so that the client uses only nodes, in the given order.

    With session_reads, the nearest ready node serves reads of events and rows, and load, without a quorum round. They reflect
    everything that this client has written or read before, but may lack recent writes of other clients; see session_token.

    record_decisions makes decide store its streams, query or row in the metadata of its events, as decided_on.
    """

    def __init__(
        self, nodes: str | Iterable[str] | None = None, *, token: str | Callable[[], str] | None = None,
        ca: str | os.PathLike[str] | None = None, schemas: Mapping[str, int] | None = None, decimals: bool = False,
        attempt_timeout: float = 3, retry_for: float = 30, fixed: bool = False, session_reads: bool = False, record_decisions: bool = False,
        pinned_types_only: bool = False,
    ) -> None:
        options = _options(nodes, token, ca, schemas, decimals, attempt_timeout, retry_for, fixed, session_reads, record_decisions, pinned_types_only)
        self._io = BlockingIO()
        self._client = Client(self._io, options)

    @staticmethod
    def _blocking(method: Callable[Concatenate[Client, P], Coroutine[Any, Any, T]]) -> Callable[Concatenate[Any, P], T]:
        @functools.wraps(method)
        def call(self: Cairn, /, *args: P.args, **kwargs: P.kwargs) -> T:
            return run(method(self._client, *args, **kwargs))

        return call

    @staticmethod
    def _iterating(method: Callable[Concatenate[Client, P], AsyncGenerator[T, None]]) -> Callable[Concatenate[Any, P], Generator[T, None, None]]:
        @functools.wraps(method)
        def call(self: Cairn, /, *args: P.args, **kwargs: P.kwargs) -> Generator[T, None, None]:
            return iterate(method(self._client, *args, **kwargs))

        # help() would show the asynchronous generator that the method returns, and the asynchronous checkpoint that Cairn refuses.
        signature = inspect.signature(method)
        of = str(signature.return_annotation).removeprefix("AsyncGenerator[").removesuffix(", None]")
        parameters = [
            p.replace(annotation=p.annotation.replace(" | AsyncCheckpoint", "")) if isinstance(p.annotation, str) else p for p in signature.parameters.values()
        ]
        call.__dict__["__signature__"] = signature.replace(parameters=parameters, return_annotation=f"Generator[{of}, None, None]")
        return call

    append = _blocking(Client.append)
    missed = _blocking(Client.missed)
    append_at = _blocking(Client.append_at)
    reschedule_timer = _blocking(Client.reschedule_timer)
    timers = _blocking(Client.timers)
    timer = _blocking(Client.timer)
    cancel_timer = _blocking(Client.cancel_timer)
    cancel_process = _blocking(Client.cancel_process)
    end_process = _blocking(Client.end_process)
    wake_process = _blocking(Client.wake_process)
    retry_process = _blocking(Client.retry_process)
    rerun_process = _blocking(Client.rerun_process)
    delete = _blocking(Client.delete)
    truncate = _blocking(Client.truncate)
    expire = _blocking(Client.expire)
    row = _blocking(Client.row)
    stream_state = _blocking(Client.stream_state)
    position = _blocking(Client.position)
    resume_session = _blocking(Client.resume_session)
    define_group = _blocking(Client.define_group)
    define_process = _blocking(Client.define_process)
    process_cancellations = _blocking(Client.process_cancellations)
    process_status = _blocking(Client.process_status)
    delete_streams = _blocking(Client.delete_streams)
    plan_deletion = _blocking(Client.plan_deletion)
    plan_expiry = _blocking(Client.plan_expiry)
    expiry = _blocking(Client.expiry)
    erase = _blocking(Client.erase)
    plan_erasure = _blocking(Client.plan_erasure)
    erasure = _blocking(Client.erasure)
    erasures = _blocking(Client.erasures)
    event = _blocking(Client.event)
    event_at = _blocking(Client.event_at)
    event_by_id = _blocking(Client.event_by_id)
    event_changes = _blocking(Client.event_changes)
    event_groups = _blocking(Client.event_groups)
    receipt = _blocking(Client.receipt)
    head = _blocking(Client.head)
    count = _blocking(Client.count)
    who_am_i = _blocking(Client.who_am_i)
    rows_page = _blocking(Client.rows_page)
    define_projection = _blocking(Client.define_projection)
    wait_live = _blocking(Client.wait_live)
    try_projection = _blocking(Client.try_projection)
    projection = _blocking(Client.projection)
    projections = _blocking(Client.projections)
    delete_projection = _blocking(Client.delete_projection)
    register_schema = _blocking(Client.register_schema)
    try_schema = _blocking(Client.try_schema)
    schema = _blocking(Client.schema)
    types = _blocking(Client.types)
    group = _blocking(Client.group)
    delete_group = _blocking(Client.delete_group)
    pause_group = _blocking(Client.pause_group)
    resume_group = _blocking(Client.resume_group)
    seek_group = _blocking(Client.seek_group)
    retry_parked = _blocking(Client.retry_parked)
    drop_parked = _blocking(Client.drop_parked)
    cluster = _blocking(Client.cluster)
    request = _blocking(Client.request)
    read = _iterating(Client.read)
    query = _iterating(Client.query)
    rows = _iterating(Client.rows)
    follow = _iterating(Client.follow)
    follow_page = _iterating(Client.follow_page)
    follow_rows = _iterating(Client.follow_rows)
    row_history = _iterating(Client.row_history)
    streams = _iterating(Client.streams)
    names = _iterating(Client.names)
    groups = _iterating(Client.groups)
    refused_timers = _iterating(Client.refused_timers)
    parked = _iterating(Client.parked)
    delayed = _iterating(Client.delayed)

    # A type checker can't derive this one from the other, because it depends on the type of the state.
    @overload  # mypy cannot infer the state from a union of both forms of begin
    def decide(
        self, streams: str | Iterable[str] = (), *, begin: Callable[[], S], fold: Callable[[S, Event], S] | None = None,
        decide: Callable[[S], Event | Iterable[Write]], query: Iterable[QueryItem] | Query = (), settles: Delivery | None = None,
        tries: int | None = None, fail_on_erased: bool = False,
        aggregate: Aggregate[S] | None = None, row: tuple[str, str] | None = None, linearizable: bool = False,
    ) -> Decision[S]: ...

    @overload
    def decide(
        self, streams: str | Iterable[str] = (), *, begin: S = OMITTED, fold: Callable[[S, Event], S] | None = None,
        decide: Callable[[S], Event | Iterable[Write]], query: Iterable[QueryItem] | Query = (), settles: Delivery | None = None,
        tries: int | None = None, fail_on_erased: bool = False,
        aggregate: Aggregate[S] | None = None, row: tuple[str, str] | None = None, linearizable: bool = False,
    ) -> Decision[S]: ...

    def decide(
        self, streams: str | Iterable[str] = (), *, begin: Any = OMITTED, fold: Callable[[S, Event], S] | None = None,
        decide: Callable[[S], Event | Iterable[Write]], query: Iterable[QueryItem] | Query = (), settles: Delivery | None = None,
        tries: int | None = None, fail_on_erased: bool = False,
        aggregate: Aggregate[S] | None = None, row: tuple[str, str] | None = None, linearizable: bool = False,
    ) -> Decision[S]:
        return run(self._client.decide(streams, begin=begin, fold=fold, decide=decide, query=query, settles=settles, tries=tries,
                                       fail_on_erased=fail_on_erased, aggregate=aggregate, row=row, linearizable=linearizable))

    decide.__doc__ = Client.decide.__doc__

    def load(
        self, aggregate: Aggregate[S], streams: str | Iterable[str] = (), *, query: Iterable[QueryItem] | Query = (), fail_on_erased: bool = False,
    ) -> Loaded[S]:
        return run(self._client.load(aggregate, streams, query=query, fail_on_erased=fail_on_erased))

    load.__doc__ = Client.load.__doc__

    def session_token(self) -> str:
        return self._client.session_token()

    session_token.__doc__ = Client.session_token.__doc__

    def work(
        self, group: str, handle: Callable[[Delivery], Answer], *, parallel: int = 1, worker: str = "", stop: Stop | None = None,
        erased: bool = False, inherit_tags: bool = False,
    ) -> None:
        """Handle the events of a group, together with all other workers of the group.

        The events that handle returns are appended, and settle the event in the same step: each event is answered
        once. Those without a stream go to that of the event. If they can never be stored, the event is parked at once
        with the reason: a guard or a schema refuses them, for example. If handle returns nothing, or anything else,
        the event is done. Beside events, handle may return NewTimer and CancelTimer, which commit atomically with them.

        With inherit_tags, the events that answer an event get its tags, so that an erasure by tag finds them, too. So do
        queries and groups: a group that selects events only by tags gets its own answers.

        Whatever else handle does may happen again; redelivered says whether an earlier attempt may have begun. If
        handle raises an error, the event is handed out again later, and parked after the last attempt; Park and
        RetryIn decide that themselves. An event whose data were erased is done without handle, unless erased is set.

        Events of the same key are handled one after the other. parallel threads handle others at the same time. The
        group leaves an event with this worker while its handler runs, however long that takes.

        It ends within seconds when stop is set, such as a threading.Event, and at an error or a signal's exception.
        Then what was not handled goes back to the group.
        """
        self._io.check_callable("the handler", handle)

        async def call(event: Delivery) -> Answer:
            answer: Answer = await self._io.result("the handler", handle(event))
            return answer

        run(self._client.work(group, call, parallel=parallel, worker=worker, stop=stop, erased=erased, inherit_tags=inherit_tags))

    def process(
        self, name: str, function: Callable[[Process], None], *, key: str, begins: str, hears: str | Iterable[str] = (),
        parallel: int = 1, worker: str = "", stop: Stop | None = None, strict: bool = False, removed: str | Iterable[str] = (),
    ) -> None:
        """Run processes, together with all other workers that name them so.

        An event of the type begins that has a tag such as order:7, where key is order, begins a process: it calls function.
        The outcome of each step and wait is an event of the stream name-7. When an event comes for which the process may wait,
        of a type in hears, function runs from its beginning, and what has an outcome returns it at once. So it survives
        crashes, and all that it does outside of steps must depend only on what steps and waits have returned: not on the
        machine's clock, on chance or on settings that change. Process.now has a time that it may use.

        If function raises a Failure, the steps are done that on_failure names, and the process has ended. After any other
        error it runs again, later each time, and at last waits for a person.

        Set strict in all new workflows. function must then replay all recorded steps and waits before it does anything new. Otherwise
        the workflow is retried for an hour, so that a worker with matching code can continue it, and is then parked. Declare changes
        with Process.from_now_on, or list what function may skip in removed: steps and compensations by type, and markers and waits by name. Both
        options require cluster version 11.

        The group that hands out the events is defined, or gets the types that it lacks. If the token may not do that, Forbidden
        has the command for an admin. Earlier events begin nothing: see define_process. parallel, worker and stop are those of work.
        """
        self._io.check_callable("the workflow function", function)

        async def call(process: AsyncProcess) -> Any:
            returning: Callable[[Process], object] = function  # against its type it may return a coroutine, which is refused
            return await self._io.result("the workflow function", returning(Process(process)))

        run(self._client.process(name, call, key=key, begins=begins, hears=hears, parallel=parallel, worker=worker, stop=stop,
                                 strict=strict, removed=removed))

    def close(self) -> None:
        """Close all connections. What still follows or works in other threads ends with Closed."""
        run(self._client.close())

    def __enter__(self) -> Cairn:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self.close()


def _options(
    nodes: str | Iterable[str] | None, token: str | Callable[[], object] | None, ca: str | os.PathLike[str] | None,
    schemas: Mapping[str, int] | None, decimals: bool, attempt_timeout: float, retry_for: float,
    fixed: bool, session_reads: bool, record_decisions: bool, pinned_types_only: bool,
) -> Options:
    token = os.environ.get("CAIRN_TOKEN", "").strip() if token is None else token
    if not callable(token):
        checked_token(token)
    found = addresses(nodes)
    file = os.environ.get("CAIRN_CA") if ca is None else ca
    tls = ssl.create_default_context(cafile=file or None) if any(node.secure for node in found) else None
    versions = dict(schemas or {})
    pinned = PinnedTypes(frozenset(versions if pinned_types_only else ()))
    if pinned_types_only:
        if not versions:
            raise ValueError("schemas must list the application's event types, because pinned_types_only rejects all others")
        versions = {type: version for type, version in versions.items() if version != 0}  # nodes get only real versions
    return Options(found, token, tls, versions, decimals, attempt_timeout, retry_for, fixed, session_reads, record_decisions, pinned)
