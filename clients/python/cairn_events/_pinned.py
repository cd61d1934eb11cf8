"""The check of the option pinned_types_only."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True, slots=True)
class PinnedTypes:
    """The event types that a client accepts. An empty set accepts every type."""

    names: frozenset[str]

    def check(self, types: Iterable[str]) -> None:
        """Raise ValueError for the first type that is not pinned."""
        if not self.names:
            return
        for type in types:
            if type not in self.names:
                raise ValueError(f'event type "{type}" is not pinned by this client; the nearest pinned type is "{self._nearest(type)}": '
                                 "correct the name, or add it to the client's schemas, with version 0 if it has no schema")

    def check_query(self, query: Mapping[str, Any]) -> None:
        self.check(type for item in query.get("items") or () for type in item.get("types") or ())

    def check_conditions(self, conditions: Iterable[Mapping[str, Any]]) -> None:
        if self.names:
            for condition in conditions:
                self.check_query(condition.get("query") or {})

    def _nearest(self, type: str) -> str:
        return min(sorted(self.names), key=lambda name: _edit_distance(f"{type}".lower(), name.lower()))


def _edit_distance(a: str, b: str) -> int:
    """Return the Levenshtein distance."""
    previous = list(range(len(b) + 1))  # after i rounds, previous[j] is the distance between a[:i] and b[:j]
    for i, from_a in enumerate(a):
        row = [i + 1]
        for j, from_b in enumerate(b):
            row.append(min(previous[j] + (from_a != from_b), previous[j + 1] + 1, row[j] + 1))
        previous = row
    return previous[-1]
