"""Requests: which node gets them, when they are sent again, and which log they are about."""

from __future__ import annotations

import contextlib
import os
import random
import ssl
import threading
import time
import weakref
from collections.abc import Callable, Generator, Mapping
from typing import Any
from urllib.parse import quote

from ._address import Address, address, proxy_note
from ._event import new_id
from ._history import History, changed
from ._http import BrokenResponse, Connection, Exchange, Response
from ._io import IO
from ._json import decoder
from ._nodes import Nodes
from ._requests import NotSent, Options, Refusal, Request, Untrusted, checked_token, is_transient, may_have_written, may_hold_later
from ._session import Session, is_placed, is_session_read
from ._turns import Turns
from .errors import (
    BeyondEnd,
    CairnError,
    Closed,
    DiskFull,
    NoLeader,
    NotFound,
    OutcomeUnknown,
    Overloaded,
    Problem,
    RateLimited,
    TimedOut,
    Unauthenticated,
    Unavailable,
)

# Tells the node that no other attempt can be in flight, so a write that changes nothing needs no record in the log.
_FIRST_ATTEMPT = "Cairn-First-Attempt"
_MIN_BACKOFF = 0.02
_MAX_BACKOFF = 1.0
_LONGEST_LIMIT_PAUSE = 10  # whatever the node has said, because the limit may have been lifted
# How many bytes of a request a healthy connection takes in a second. A request's time limit grows by it.
_UPLOAD_RATE = 256 << 10
# How long a node may take to describe the cluster.
_LEARN_LIMIT = 2.0
# The number of requests that measure the distance of a node. The fastest counts, because one may have to connect.
_SAMPLES = 3
# How many connections to a node are kept for later requests. Each is a file that the program has open.
_MOST_IDLE = 32


class Caller:
    """Sends requests for one client. Any thread may call it if its IO blocks."""

    def __init__(self, io: IO, options: Options) -> None:
        self.io = io
        self.options = options
        self.decode = decoder(options.decimals)
        self.pins = ",".join(quote(pin, safe=":") for pin in self.schemas()) or "none"
        self.history = History()
        self.nodes = Nodes(options.nodes, options.fixed, self.history)
        if options.fixed and options.session_reads:  # keep the order while the first measurements arrive
            for node in options.nodes:
                self.nodes.note_ready(node, 0)
        self.session = Session(self)
        self.turns = Turns(io)
        self.has_basis = False
        """The last read of a decision returned a basis, so an append can validate a local read."""
        self.projections: dict[tuple[str, str], Any] = {}
        """The projections that decisions have used, by name and log."""
        self.closed = False
        self._idle: dict[Address, list[Connection]] = {}
        self._long: set[Connection] = set()
        io.check_callable("the token callback", options.token)
        self.after_fork: Callable[[], None] = lambda: None
        """Called in a new process that was forked."""
        _callers.add(self)

    def schemas(self, raw: bool = False) -> list[str]:
        """Return the schemas that the program was written for, as a read names them."""
        return [] if raw else [f"{name}:{number}" for name, number in self.options.schemas.items()]

    @staticmethod
    def next_page(response: Response, page: Mapping[str, Any]) -> str:
        """Return the target of the next page, "" if there is none."""
        # A proxy with a path adds it to what its nodes say.
        return str(page.get("next") or "").removeprefix(response.node.path)

    async def do(self, request: Request, failed: tuple[Address, Exception] | None = None) -> Response:
        """Send a request until a node serves or refuses it. failed is an attempt that was made already."""
        if self.options.session_reads and is_session_read(request):
            return await self.session.read(request)
        try:
            response = await self.send(request, failed)
        except BaseException as error:  # a cancelled write may commit too
            if request.write and not is_placed(error):
                self.session.note_unplaced()
            raise
        if request.write and not response.position:
            self.session.note_unplaced()
        return response

    async def send(self, request: Request, failed: tuple[Address, Exception] | None = None) -> Response:
        """Make the attempts of do, without changing the consistency of the request."""
        self.learn_if_due()
        sent = request.in_log(self.history.log_for(request.log, request.position, request.write))
        adds_key = request.needs_key()
        if adds_key:  # an attempt may arrive after its retry has returned, and must then not take effect again
            sent.header = {**request.header, "Idempotency-Key": new_id(), _FIRST_ATTEMPT: "true"}
        tries = Retries(self, request.leader, once=request.once, is_final=request.is_final)
        while True:
            if self.closed:
                closed = Closed("the client is closed")
                raise OutcomeUnknown(closed) if request.is_final and (failed or tries.unknown) else closed
            try:
                if failed:
                    tries.begin(failed[0])
                    raise failed[1]
                response = await self.attempt(tries.next(), sent)
            except (Refusal, OSError) as error:
                failed = None
                tries.note(error, request.write)
                if adds_key and tries.unknown:
                    sent.header.pop(_FIRST_ATTEMPT, None)
                if request.awaits_floor and isinstance(error, Refusal) and isinstance(error.problem, BeyondEnd):
                    self.history.note_floor_lost()
                if request.may_be_missing and isinstance(error, Refusal) and isinstance(error.problem, NotFound) and error.problem.as_of:
                    return error.response
                await tries.again(error)
                self.learn_if_due()
                continue
            self.note(response)
            self.history.note(response.log, response.position)
            if applied := response.applied:
                self.history.raise_floor(response.log, applied)
            return response

    async def fetch(self, request: Request) -> Any:
        """Send a request, and return what its response says."""
        response = await self.do(request)
        return self.decode(response.body) if response.body else None

    async def attempt(self, node: Address, request: Request) -> Response:
        """Send a request to one node. A response about another log than the client's is an error."""
        if not request.log:  # the client may have learned the log ID, and the node's address, since the call began
            request = request.in_log(self.history.log)
        try:
            response = await self.exchange(node, request)
        except Refusal as refusal:
            await self.check_log(refusal.response, request.log, refusal.problem)
            raise
        await self.check_log(response, request.log)
        return response

    async def exchange(self, node: Address, request: Request) -> Response:
        """Send a request to one node, and read the response."""
        limit = request.limit or self.options.attempt_timeout
        connection = await self.connect(node, limit)
        x = Exchange(connection, node, limit + len(request.body or b"") / _UPLOAD_RATE)
        try:
            await connection.send(await self.message(x, request), x.limit)
            response = await x.response(request.method)
            x.limit = limit
            response.body = await x.read()
        except BaseException:
            x.reusable = False
            raise
        finally:
            idle = self._idle.setdefault(node, [])
            if x.reusable and not self.closed and len(idle) < _MOST_IDLE:
                idle.append(connection)
            else:
                connection.close()
        if response.status >= 300:
            raise self.refusal(response, request.method)
        return response

    async def _ask_for_token(self, function: Callable[[], object], node: Address) -> str:
        """Return what the program's function gives. Its failure is a refusal, because an OSError would blame the node."""
        try:
            token = await self.io.result("the token callback", function())
            if not isinstance(token, str):
                raise TypeError(f"it returned {type(token).__name__}, not str")
            return checked_token(token.strip())
        except Exception as error:
            problem = Problem.of({"type": "urn:cairn:error:unauthenticated", "status": 401,
                                  "detail": f"the token callback failed: {type(error).__name__}: {error}"})
            problem.__cause__ = error
            raise Refusal(problem, Response(401, {}, node)) from None

    async def message(self, x: Exchange, request: Request) -> bytes:
        """Return a request as it is sent."""
        token = self.options.token
        if callable(token):
            token = await self._ask_for_token(token, x.node)
        header = ({"Authorization": f"Bearer {token}"} if token else {}) | request.header
        if request.log:
            header["Cairn-Log"] = request.log
        if request.awaits_floor:
            header["Cairn-Session"] = "true"
        if request.method != "GET" and request.target.startswith(("/v1/append", "/v1/projections/")):
            header["Cairn-Schemas"] = self.pins
        if request.body is None:
            return x.head(request.method, request.target, header)
        header.setdefault("Content-Type", "application/json")
        header["Content-Length"] = str(len(request.body))
        return x.head(request.method, request.target, header) + request.body

    async def connect(self, node: Address, limit: float, fresh: bool = False) -> Connection:
        """Return an idle connection to a node, or a new one."""
        idle = self._idle.get(node)
        while idle and not fresh:
            with contextlib.suppress(IndexError):  # another thread was faster
                connection = idle.pop()
                if connection.alive():
                    return connection
                connection.close()
        try:
            return await self.io.connect(node, self.options.tls if node.secure else None, limit)
        except ssl.SSLCertVerificationError as error:
            raise Untrusted(f"{node.text} has a certificate that is not trusted here ({error.verify_message}); specify the "
                            "CA certificate with ca or CAIRN_CA") from error
        except ssl.SSLError as error:
            raise Untrusted(f"{node.text} does not speak HTTPS, or refused the connection: {error}") from error
        except OSError as error:
            raise NotSent(f"{node.text}: {error}{proxy_note(node)}") from error

    @contextlib.contextmanager
    def lasting(self, connection: Connection) -> Generator[None, None, None]:
        """Have close end a connection that a caller may wait for without a limit."""
        self._long.add(connection)
        try:
            if self.closed:
                raise Closed("the client is closed")
            yield
        finally:
            self._long.discard(connection)
            connection.close()

    def refusal(self, response: Response, method: str = "GET") -> Exception:
        """Return the error for a response that is not a success."""
        document: dict[str, Any]
        try:
            document = self.decode(response.body)
            document.setdefault("status", response.status)
        except (ValueError, AttributeError):
            text = " ".join(response.body[:200].decode(errors="replace").split())
            document = {"status": response.status, "detail": text}
        if method == "HEAD" and response.status == 404 and response.header.get("content-type") == "application/problem+json":
            document["type"] = "urn:cairn:error:not-found"  # a response to HEAD has no body that could say so
        if method == "HEAD" and response.status == 429 and response.header.get("content-type") == "application/problem+json":
            document["type"] = "urn:cairn:error:rate-limited"
        if response.status in (413, 414, 431):
            document.setdefault("type", "urn:cairn:error:too-large")
        document.setdefault("log", response.log)
        problem = Problem.of(document, response.name, response.position)
        if problem.code:
            return Refusal(problem, response)
        if response.status == 400 and b"HTTPS server" in response.body:
            return Untrusted(f"{response.node.text} speaks HTTPS; write https:// in its address")
        # Something else than a node responded, which may have passed the request on before it failed.
        if response.status in (502, 503, 504):
            return BrokenResponse(f"the proxy at {response.node.text} got no response from a node (status {response.status}); "
                                  "check that the nodes are running and that it can reach them")
        return BrokenResponse(f"the server at {response.node.text} is not a Cairn node: status {response.status}: {problem}")

    async def check_log(self, response: Response, named: str, problem: Problem | None = None) -> None:
        """Move to the log of a response if it continues the known one, or else the named one."""
        log = response.log or (problem.log if problem else "")
        while log and log != self.history.log:
            known = self.history.log
            before = known or named
            if before and before != log and await self.common_position(response.node, log, before) is None:
                raise Refusal(changed(response.name, log, before, 0), response, other_log=True)
            if self.history.move(known, log):
                return

    async def common_position(self, node: Address, log: str, before: str) -> int | None:
        """Return the last position that a node's log has in common with an earlier one; None = it does not
        continue that log."""
        ancestors = self.history.ancestors.get(log)
        if ancestors is None:
            response = await self.exchange(node, Request("/v1/cluster"))
            if response.log != log:
                raise BrokenResponse(f"{node.text} changed from log {log} to log {response.log}")
            ancestors = self.history.ancestors[log] = self.decode(response.body).get("ancestors") or []
        return next((a["position"] for a in ancestors if a["log"] == before), None)

    async def check_continues(self, response: Response, before: str, position: int) -> None:
        """Raise LogChanged if the log of a response does not contain an earlier one up to a position."""
        if not before or not response.log or response.log == before:
            return
        common = await self.common_position(response.node, response.log, before)
        if common is None or position > common:
            raise changed(response.name, response.log, before, common or 0)

    def note(self, response: Response) -> None:
        """Note that a node serves requests, and the leader that it names."""
        self.nodes.answered(response.node, read_address(response.header.get("cairn-leader")))

    def learn_if_due(self) -> None:
        """Ask for the members beside the calls if what is known is old, and failed nodes whether they work again."""
        if self.nodes.due():
            self.io.spawn("cairn-learn", self._learn())
        if node := self.nodes.to_probe():
            self.io.spawn("cairn-probe", self._probe(node))
        if self.options.session_reads:
            for node in self.nodes.to_measure():
                self.io.spawn("cairn-measure", self._measure(node))

    async def _measure(self, node: Address) -> None:
        """Record whether a node is ready, and its round-trip time."""
        fastest = limit = min(self.options.attempt_timeout, _LEARN_LIMIT)
        for _ in range(_SAMPLES):
            begun = time.perf_counter()
            try:
                await self.exchange(node, Request("/readyz", limit=limit))
            except (Refusal, OSError):
                self.nodes.note_unready(node)
                return
            fastest = min(fastest, time.perf_counter() - begun)
        self.nodes.note_ready(node, fastest)

    async def _learn(self) -> None:
        for node in self.nodes.all():
            if self.closed or await self._ask(node):
                return
        self.nodes.learn_soon()

    async def _probe(self, node: Address) -> None:
        await self._ask(node)

    async def _ask(self, node: Address) -> bool:
        """Ask one node for the state of the cluster."""
        leaders_named = self.nodes.leaders_named
        try:
            limit = min(self.options.attempt_timeout, _LEARN_LIMIT)
            response = await self.attempt(node, Request("/v1/cluster", limit=limit))
        except (Refusal, OSError):
            self.nodes.failed(node)
            return False
        self.nodes.answered(node)
        self.learn(self.decode(response.body), leaders_named)
        return True

    def learn(self, cluster: Mapping[str, Any], leaders_named: int) -> None:
        """Take the members and the leader from the state of the cluster."""
        members = {member["id"]: read_address(member["http"]) for member in cluster["members"]}
        self.nodes.learn([node for node in members.values() if node], members.get(cluster["leader"]), leaders_named)

    def abandon(self, node: Address) -> None:
        """Avoid a node and close its idle connections. Behind a load balancer, a new one may reach a healthy node."""
        self.nodes.failed(node)
        with contextlib.suppress(IndexError):  # another thread was faster
            while idle := self._idle.get(node):
                idle.pop().close()

    def close(self) -> None:
        self.closed = True
        for connection in list(self._long):
            connection.abort()
        for idle in list(self._idle.values()):  # a background request may add a node
            while idle:
                idle.pop().close()


def read_address(text: str | None) -> Address | None:
    """Return an address that the cluster names; None = it names none that can be used."""
    if not text:
        return None
    known = _addresses.get(text)
    if not known:
        with contextlib.suppress(ValueError):
            known = _addresses[text] = address(text)
    return known


_addresses: dict[str, Address] = {}


class Retries:
    """Chooses the nodes and the pauses for the attempts of one call."""

    def __init__(self, caller: Caller, leader: bool, endless: bool = False, once: bool = False, is_final: Callable[[Problem], bool] | None = None) -> None:
        self._is_final = is_final
        self._caller = caller
        self._endless = endless
        self._once = once
        self._leader = leader
        self._start = time.monotonic()
        self._tried: list[Address] = []
        self._asked: dict[Address, None] = {}
        self._attempts = 0
        self._backoff = _MIN_BACKOFF
        self.unknown = False
        self._problem: Problem | None = None
        self._other_log: set[Address] = set()
        self.token_refused = False
        """A token from the program's function was refused. That gets one more attempt, because it may have been replaced."""

    def next(self) -> Address:
        """Return the node for the next attempt."""
        nodes = self._caller.nodes
        node = nodes.pick(self._leader, self._tried)
        if node is None:
            self._tried.clear()
            node = nodes.pick(self._leader)
        assert node  # the seeds never go
        self.begin(node)
        return node

    def begin(self, node: Address) -> None:
        self._node = node
        self._tried.append(node)
        self._asked[node] = None
        self._attempts += 1

    def restart(self) -> None:
        """Begin anew after an attempt that worked for a while."""
        self._start = time.monotonic()
        self._tried = [self._node]
        self._backoff = _MIN_BACKOFF
        self._other_log.clear()

    def note(self, error: Exception, write: bool) -> None:
        """Note why the last attempt failed. write says whether it could have written."""
        if not isinstance(error, Refusal):
            self.unknown |= write and not isinstance(error, NotSent)
            self._caller.abandon(self._node)
            return
        self._problem = error.problem
        self._caller.history.raise_floor(error.response.log, max(error.problem.as_of, error.response.applied))
        self.unknown |= write and may_have_written(error.problem)
        can_serve = error.problem.status < 500 or isinstance(error.problem, (Overloaded, DiskFull, NoLeader))
        if can_serve and not error.other_log:
            self._caller.note(error.response)
        else:
            self._caller.abandon(self._node)

    async def again(self, error: Exception) -> None:
        """Wait before the next attempt, or raise the error of the call if there is none."""
        refusal = error if isinstance(error, Refusal) else None
        if refusal and isinstance(refusal.problem, Unauthenticated) and self._may_have_next_token():
            self.token_refused = True
            self._tried.clear()
            return
        if refusal and (not is_transient(refusal.problem) or isinstance(refusal.problem, DiskFull)):
            if not self._try_other_logs(refusal):
                unknown = self.unknown and (not self._is_final(refusal.problem) if self._is_final else may_hold_later(refusal.problem))
                raise OutcomeUnknown(refusal.problem) if unknown else refusal.problem from refusal.problem.__cause__
        if refusal and isinstance(refusal.problem, RateLimited) and self._may_wait():
            return await self._await_limit(refusal)
        untried = self._caller.nodes.pick(self._leader, self._tried) is not None
        late = not self._endless and time.monotonic() - self._start >= self._caller.options.retry_for
        over = late or self._once and self.unknown
        if over or isinstance(error, Untrusted) and not untried:
            raise self.give_up(error) from None  # its text has the cause
        if untried and (not refusal or refusal.other_log):
            return
        wait = self._backoff * random.uniform(0.5, 1)
        self._backoff = min(2 * self._backoff, _MAX_BACKOFF)
        if refusal and not refusal.other_log:
            after = refusal.response.header.get("retry-after", "")
            if isinstance(refusal.problem, Overloaded) and after.isdecimal():
                wait = max(wait, min(int(after), _MAX_BACKOFF))
            # Without a leader, another node may reach the majority.
            stay = self._leader and not isinstance(refusal.problem, (NoLeader, TimedOut))
            self._tried = [] if stay else [self._node]
        await self._caller.io.sleep(wait)

    def _may_have_next_token(self) -> bool:
        return callable(self._caller.options.token) and not self.token_refused and self._may_wait()

    def _may_wait(self) -> bool:
        return self._endless or self._caller.options.retry_for > 0 and not (self._once and self.unknown)

    async def _await_limit(self, refusal: Refusal) -> None:
        """Wait as long as a node says that has refused the token for its limit. That is no failure, so the time for retries
        begins anew. The next attempt goes to the same node, because each node would grant the rate again."""
        after = str(refusal.response.header.get("retry-after") or refusal.problem.document.get("retry_after"))
        wait = min(max(int(after), 1), _LONGEST_LIMIT_PAUSE) if after.isdecimal() else 1
        self._tried.clear()
        await self._caller.io.sleep(wait * random.uniform(1, 1.1))
        self._start = time.monotonic()

    def _try_other_logs(self, refusal: Refusal) -> bool:
        """Tell whether the node only has another log, and other nodes may still have the right one."""
        if not refusal.other_log:
            return False
        self._other_log.add(self._node)
        late = time.monotonic() - self._start >= self._caller.options.retry_for
        return not late and any(node not in self._other_log for node in self._caller.nodes.all())

    def give_up(self, error: Exception) -> CairnError:
        """Return the error of a call that ends without a response."""
        cause: BaseException = error.problem if isinstance(error, Refusal) else error
        if self.unknown:
            return OutcomeUnknown(cause)
        if self._problem and not isinstance(error, Refusal):
            cause = self._problem  # it says more than that a node did not respond
        return Unavailable([node.text for node in self._asked], self._attempts, cause)


# A thread may have held a lock when the process was forked. In the new process nobody releases it.
_callers: weakref.WeakSet[Caller] = weakref.WeakSet()


def _after_fork() -> None:
    for caller in _callers:
        caller.nodes.lock, caller.history.lock = threading.Lock(), threading.Lock()
        caller.turns = Turns(caller.io)
        caller.after_fork()


if hasattr(os, "register_at_fork"):  # not on Windows
    os.register_at_fork(after_in_child=_after_fork)
