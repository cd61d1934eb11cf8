"""The cache of an aggregate must not change what a state means."""

import copy
import threading
import unittest
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime, timezone
from decimal import Decimal
from typing import Any

from cairn_events import Aggregate, Cairn, Event
from cairn_events.testing import given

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


def move(account: Any, event: Event) -> Any:
    account.moves.append(event.version)
    return account


class Snapshots(unittest.TestCase):
    def setUp(self) -> None:
        proxy = Proxy()
        self.addCleanup(proxy.close)
        self.cairn = Cairn(**proxy.begin())
        self.addCleanup(self.cairn.close)
        self.folds = 0

    def states(self, begin: Callable[[], Any], fold: Callable[[Any, Event], Any], clone: Callable[[Any], Any] | None = None) -> list[Any]:
        """Return the states after each of six events of a new stream, and count the calls of fold."""
        def counting(state: Any, event: Event) -> Any:
            self.folds += 1
            return fold(state, event)

        aggregate, stream, self.folds = Aggregate(begin=begin, fold=counting, clone=clone), self.cairn.position(), 0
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

    def check_clone(self, status: Callable[[], object], clone: Callable[[Any], Any]) -> list[Any]:
        states = self.states(lambda: Account(status()), move, clone)
        self.assertEqual([1, 2, 3, 4, 5, 6], [len(state.moves) for state in states])
        return [state.status for state in states]

    def test_a_clone_does_not_change_the_state(self) -> None:
        marker = Plain()
        clones: list[Callable[[Any], Any]] = [copy.copy, copy.deepcopy, lambda _: Account()]
        for clone in clones:
            self.assertEqual([marker] * 6, self.check_clone(lambda: marker, clone))
            self.assertLessEqual(self.folds, 7)
        self.check_clone(threading.Lock, lambda state: Account(threading.Lock(), [*state.moves]))
        self.assertEqual(6, self.folds)
        with self.assertWarnsRegex(UserWarning, "not cached"):
            self.check_clone(threading.Lock, copy.copy)

    def test_a_factory_must_not_share_what_is_modified(self) -> None:
        def factories() -> list[Callable[[], Any]]:
            whole, part = Account(), Account()
            return [lambda: whole, lambda: copy.copy(part), type("Shared", (), {"moves": []})]

        self.cairn.append("a", Event("Moved"))
        for begin in factories():
            for stream in ("a", "empty"):
                self.assertRaisesRegex(TypeError, "inside begin", self.cairn.decide, stream, begin=begin, fold=move, decide=lambda _: [])
        for begin in factories():
            with self.assertRaisesRegex(TypeError, "inside begin"):
                self.cairn.decide("empty", begin=begin, fold=move, decide=lambda state: Event("Moved", move(state, Event("Moved")).moves))
        for begin in factories():
            self.assertRaisesRegex(TypeError, "inside begin", self.states, begin, move)
        for begin in factories():
            self.assertRaisesRegex(TypeError, "inside begin", given([Event("Moved")], begin=begin, fold=move).when(lambda _: []).then_events, [])

    def test_an_aggregate_may_use_a_service(self) -> None:
        service = Account()
        with self.assertWarnsRegex(UserWarning, "keep it out of the state"):
            self.states(lambda: [service], lambda state, event: [move(state[0], event)])
