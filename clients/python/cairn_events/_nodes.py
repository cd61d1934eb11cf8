"""What a client knows of the cluster's nodes."""

from __future__ import annotations

import threading
import time
from collections.abc import Collection, Iterable
from dataclasses import dataclass

from ._address import Address
from ._history import History

# How old the known members may get, and how old after a node has failed or the leader has changed.
_LEARN_EVERY = 5.0
_LEARN_AGAIN = 1.0
# The interval at which a client with session reads checks the readiness and distance of each node.
_MEASURE_EVERY = 5.0
# A node that failed is not asked for a while, longer after each failure.
_MIN_COOLDOWN = 0.25
_MAX_COOLDOWN = 10.0


@dataclass(slots=True)
class _Cooldown:
    length: float
    until: float
    probing: bool = False


class Nodes:
    """The nodes, and the leader. Any thread may call all methods."""

    def __init__(self, seeds: list[Address], fixed: bool, history: History) -> None:
        self.lock = threading.Lock()
        self._seeds = seeds
        self._fixed = fixed
        self._history = history
        # With these the client uses neither plain text nor sockets just because the cluster names such nodes.
        self._secure = all(node.secure for node in seeds)
        self._sockets = any(node.socket for node in seeds)
        self._members: list[Address] = []
        self._former: list[Address] = []
        self._leader: Address | None = None
        self.leaders_named = 0
        """How often a response has named a new leader."""
        self._current: Address | None = None
        self._failing: dict[Address, _Cooldown] = {}
        self._learned = float("-inf")
        self._changed = False
        # With session reads, the round-trip times of the ready nodes, in order of preference.
        self._ready: dict[Address, float] = {}
        self._measured = float("-inf")

    def pick(self, leader: bool, tried: Collection[Address] = ()) -> Address | None:
        """Return the best node that is not in tried. Nodes that have failed come last."""
        with self.lock:
            if not tried and not self._failing:
                nearest = next(iter(self._ready), None)
                best = self._leader if leader and self._leader else nearest or self._current
                if best:
                    return best
            known = [node for node in self._known(leader) if node not in tried]
            return min(known, key=lambda node: self._failing[node].until if node in self._failing else 0, default=None)

    def _known(self, leader: bool) -> Iterable[Address]:
        # The seeds may be other names for the members, so they come after them. If all nodes have moved, they
        # may have moved back.
        first = [node for node in (self._leader if leader else None, *self._ready, self._current) if node]
        return dict.fromkeys([*first, *self._members, *self._seeds, *self._former])

    def all(self) -> list[Address]:
        with self.lock:
            return list(self._known(False))

    def answered(self, node: Address, leader: Address | None = None) -> None:
        """Note that a node serves requests, and the leader that it names."""
        if node is self._current and not self._failing and (leader is None or leader == self._leader):
            return
        with self.lock:
            self._failing.pop(node, None)
            if self._fixed:
                return
            self._current = node
            if leader and leader != self._leader and self._may_ask(leader):
                self._leader, self._changed = leader, True
                self.leaders_named += 1

    def failed(self, node: Address) -> None:
        """Note that a node did not respond, or can't serve."""
        with self.lock:
            self._changed = True
            if self._ready.pop(node, None) is not None:
                # A node that has just begun to fall behind still passes the readiness check, and needs an interval to find out.
                self._measured = time.monotonic()
            if self._leader == node:
                self._leader = None
            if self._current == node:
                self._current = None
            before = self._failing.get(node)
            length = min(2 * before.length, _MAX_COOLDOWN) if before else _MIN_COOLDOWN
            self._failing[node] = _Cooldown(length, time.monotonic() + length)

    def to_probe(self) -> Address | None:
        """Return a node that failed and may work again. The caller asks it, and calls answered or failed."""
        if not self._failing:
            return None
        with self.lock:
            for node, cooldown in self._failing.items():
                if not cooldown.probing and time.monotonic() > cooldown.until:
                    cooldown.probing = True
                    return node
        return None

    def learn(self, members: list[Address], leader: Address | None, leaders_named: int) -> None:
        """Take the members and the leader from the cluster's state.

        leaders_named is that attribute from before the request. A leader that was named since may be newer, so it is kept.
        """
        if self._fixed:
            return
        with self.lock:
            members = [node for node in members if self._may_ask(node)]
            left = [node for node in self._members if node not in members]
            self._former = [node for node in dict.fromkeys(left + self._former) if node not in members][:64]
            if members != self._members:
                self._measured = float("-inf")  # a new member may be nearer
            self._members = members
            if leaders_named == self.leaders_named or not self._leader:
                self._leader = leader if leader and self._may_ask(leader) else None
            self._learned, self._changed = time.monotonic(), not self._history.log

    def _may_ask(self, node: Address) -> bool:
        # An advertised address may reach another cluster, which rejects a request only if the request names the log.
        if not self._history.log:
            return False
        return self._sockets if node.socket else node.secure or not self._secure

    def due(self) -> bool:
        """Tell one caller that it should ask for the members now."""
        age = time.monotonic() - self._learned
        if self._fixed or age < (_LEARN_AGAIN if self._changed else _LEARN_EVERY):
            return False
        with self.lock:
            if time.monotonic() - self._learned < age:
                return False
            self._learned, self._changed = time.monotonic(), False
            return True

    def learn_soon(self) -> None:
        self._changed = True

    def to_measure(self) -> list[Address]:
        """Return the current nodes to one caller per interval, which calls note_ready or note_unready for each."""
        with self.lock:
            if time.monotonic() - self._measured < _MEASURE_EVERY:
                return []
            self._measured = time.monotonic()
            # The address of a former member may belong to another service by now.
            known = list(dict.fromkeys([*self._members, *self._seeds]))
            self._ready = {node: took for node, took in self._ready.items() if node in known}
        return known if len(known) > 1 else []

    def note_ready(self, node: Address, round_trip: float) -> None:
        """Rank a node by its round-trip time or, if the nodes are fixed, by the configured order."""
        with self.lock:
            preferred = next(iter(self._ready), None)
            times = self._ready | {node: round_trip}

            def rank(one: Address) -> float:
                if self._fixed:
                    return self._seeds.index(one)
                return times[one] * (0.75 if one == preferred else 1)  # jitter must not move reads between equally distant nodes

            self._ready = {one: times[one] for one in sorted(times, key=rank)}

    def note_unready(self, node: Address) -> None:
        with self.lock:
            self._ready.pop(node, None)
