"""The cache of an aggregate must not change what a state means."""

import unittest
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime, timezone
from decimal import Decimal
from typing import Any

from cairn_events import Aggregate, Cairn, Event

from tests.proxy import Proxy


class Plain:
    balance = 0


@dataclass(frozen=True)
class Status:
    name: str


@dataclass
class Account:
    status: object = None
    moves: list[Any] = field(default_factory=list)


class Snapshots(unittest.TestCase):
    def setUp(self) -> None:
        proxy = Proxy()
        self.addCleanup(proxy.close)
        self.cairn = Cairn(**proxy.begin())
        self.addCleanup(self.cairn.close)
        self.folds = 0

    def states(self, begin: Callable[[], Any], fold: Callable[[Any, Event], Any]) -> list[Any]:
        """Return the states after each of six events of a new stream, and count the calls of fold."""
        def counting(state: Any, event: Event) -> Any:
            self.folds += 1
            return fold(state, event)

        aggregate, stream, self.folds = Aggregate(begin=begin, fold=counting), self.cairn.position(), 0
        states = []
        for n in range(6):
            self.cairn.append(stream, Event("Moved", {"n": [n]}))
            states.append(self.cairn.load(aggregate, stream)[0] if n % 2 else self.cairn.decide(stream, aggregate=aggregate, decide=lambda _: []).state)
        return states

    def check_marker(self, marker: object) -> None:
        def fold(account: Account, event: Event) -> Account:
            account.moves.append(event.data)
            account.status = marker if event.version == 2 else account.status
            return account

        self.assertEqual([(n > 1, n) for n in range(1, 7)], [(state.status is marker, len(state.moves)) for state in self.states(Account, fold)])
        self.assertLessEqual(self.folds, 7)
        self.assertTrue(all(state is marker for state in self.states(lambda: marker, lambda state, _: state)))
        self.assertTrue(all(id(marker) in map(id, state.values()) for state in self.states(lambda: {"a": marker}, lambda state, _: state)))

    def test_markers_keep_their_identity(self) -> None:
        for marker in (object(), Plain(), Status("closed"), Account(), {"name": "closed"}, ([1],), Plain, lambda: self):
            with self.subTest(marker):
                self.check_marker(marker)

    def test_private_objects_are_copied(self) -> None:
        def fold(state: Any, event: Event) -> Any:
            state.balance += 1
            state.last = (state, event, event.data, Status("open"), Decimal(1), datetime(2030, 1, 1, tzinfo=timezone.utc), {event.id})
            return state

        self.assertEqual([1, 2, 3, 4, 5, 6], [state.last[0].balance for state in self.states(Plain, fold)])
        self.assertEqual(6, self.folds)

    def test_closures_see_their_own_state(self) -> None:
        def begin() -> dict[str, Any]:
            moves: list[Event] = []
            return {"add": lambda event: moves.append(event.data), "count": lambda: len(moves)}

        self.assertEqual([1, 2, 3, 4, 5, 6], [state["count"]() for state in self.states(begin, lambda state, event: state["add"](event) or state)])

    def test_a_leaked_object_is_not_taken_for_a_constant(self) -> None:
        leaked = []

        def fold(account: Account, event: Event) -> Account:
            leaked.append(account.moves)
            account.moves.append(event.version)
            return account

        self.assertEqual([1, 2, 3, 4, 5, 6], [len(state.moves) for state in self.states(Account, fold)])
