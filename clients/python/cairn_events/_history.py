"""Which log a position belongs to.

A restore or a recovery begins a new log, which has the events of the old one up to some position. Programs pass
positions and versions as plain numbers. So each request names the newest log in which the program has seen such a
position, and the cluster refuses it if that position is not in its log.

When the cluster has a new log that continues the known one, the client moves to it. It never moves back, and does
not use nodes that still have an older log.
"""

from __future__ import annotations

import threading
from typing import TypedDict

from .errors import LogChanged


class Ancestor(TypedDict):
    log: str
    position: int


class History:
    """The logs of one cluster. Any thread may call all methods."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.log = ""
        """The newest log; "" = none is known yet."""
        self.ancestors: dict[str, list[Ancestor]] = {}
        """By log, once they were needed. They never change."""
        self._seen: dict[str, int] = {}
        self._implied: dict[str, int] = {}
        self._lost: tuple[str, int] | None = None

    def note(self, log: str, position: int) -> None:
        """Note that the program sees a position of a log."""
        if position > self._seen.get(log, position):
            with self.lock:
                self._seen[log] = max(self._seen[log], position)

    def raise_floor(self, log: str, position: int) -> None:
        """Record a position that a response reflects without returning it, such as the one at which a stream did not exist."""
        with self.lock:
            self._implied[log] = max(self._implied.get(log, 0), position)

    def floor(self) -> tuple[str, int]:
        """Return the newest log, and the position that a read must reach to reflect all earlier responses."""
        log = self.log
        return log, max(self._seen.get(log, 0), self._implied.get(log, 0))

    def note_floor_lost(self) -> None:
        """Record that the log ends before the floor, as it does after all disks were reverted to an older copy."""
        self._lost = self.floor()

    def is_floor_lost(self) -> bool:
        """Report whether reads must be linearizable, because no node can reach the floor. That ends when the log has grown past it.
        Lowering the floor instead could drop the position of a concurrent write."""
        return self._lost == self.floor()

    def move(self, before: str, log: str) -> bool:
        """Make log the newest, unless another call was faster."""
        with self.lock:
            if self.log != before:
                return False
            self.log = log
            self._seen.setdefault(log, 0)
            return True

    def log_for(self, log: str, position: int, write: bool) -> str:
        """Return the log that a request must name if its positions, and its versions, belong to log and are not
        above position. "" = the log in which the program has seen such a position.

        A write always names the newest log, so that no node takes it that still has an older one.
        """
        newest = self.log
        if not log and position <= self._seen.get(newest, 0):
            return newest
        ancestors = self.ancestors.get(newest, [])
        given = log
        for ancestor in reversed(ancestors):
            if not log and position <= self._seen.get(ancestor["log"], 0):
                log = ancestor["log"]
        common = next((a["position"] for a in ancestors if a["log"] == log), None)
        if common is not None and position > common:
            raise changed("", newest, log, common)
        if given and (common is None or not write):
            return given
        return newest


def changed(node: str, log: str, before: str, common: int) -> LogChanged:
    """Return the error that a log is not the one that a position belongs to."""
    if common:
        detail = (f"the cluster has log {log}, which continues log {before} after position {common}: revert the "
                  "effects of later events, or reprocess the log from the start")
    else:
        detail = (f"node {node} has log {log}, which does not continue log {before}: restart the "
                  "application if it only appends; otherwise reprocess the log from the start")
    return LogChanged({"type": "urn:cairn:error:log-changed", "status": 409, "detail": detail, "log": log,
                       "common_position": common}, node)
