"""Unknown outcomes and upgrades, in situations that the shared cases cannot express."""

import threading
import unittest
from typing import Any
from unittest import mock

from cairn_events import Cairn, Delivery, Event, OutcomeUnknown
from cairn_events._http import Response
from cairn_events._requests import Request, may_hold_later
from cairn_events.errors import ConditionFailed

from tests.proxy import Proxy


class Unknown(unittest.TestCase):
    def connect(self, **case: Any) -> Cairn:
        proxy = Proxy()
        self.addCleanup(proxy.close)
        cairn = Cairn(**proxy.begin(case))
        self.addCleanup(cairn.close)
        return cairn

    def test_which_conflicts_are_final(self) -> None:
        conflicts: list[tuple[dict[str, Any], bool]] = [
            ({}, False),  # a query, with a token that may not see the conflicting event
            ({"conflicting_position": 7}, False), ({"changed": "appended"}, True),
            ({"stream": "a", "expected": 1, "actual": 2}, True), ({"stream": "a", "expected": 2, "actual": 1}, False),
            ({"stream": "a", "expected": 0, "actual": 1}, False), ({"stream": "$erasures", "expected": 0, "actual": 1}, True),
        ]
        for members, final in conflicts:
            self.assertEqual(final, not may_hold_later(ConditionFailed({"condition": 0, **members})), members)

    def test_a_handler_sees_an_unknown_outcome_and_its_event_is_parked(self) -> None:
        cairn = self.connect(faults=[{"on": "append", "do": "late", "skip": 1, "times": 1},
                                     {"on": "append", "do": "refuse", "skip": 1, "code": "guard-failed", "status": 409}])
        cairn.define_group("g", {"match": {"category": "a"}, "start": "beginning"})
        cairn.append("a", Event("A"))
        stop, seen = threading.Event(), list[type]()

        def handle(event: Delivery) -> None:
            try:
                cairn.append("b", Event("B"), settles=event)
            except Exception as error:
                seen.append(type(error))
                stop.set()
                raise

        with self.assertLogs("cairn_events"):
            cairn.work("g", handle, stop=stop)
        self.assertEqual(([OutcomeUnknown], 1), (seen, len(list(cairn.parked("g")))))

    def test_a_basis_does_not_validate_a_state_from_before_the_upgrade(self) -> None:
        cairn, upgraded = self.connect(), threading.Event()
        cairn.append("a", Event("A", "Ada"))
        do = cairn._client._caller.do

        async def upgrading(request: Request, *more: Any) -> Response:
            response = await do(request, *more)
            if not upgraded.is_set():
                response.body = response.body.replace(b'"basis"', b'"unknown"')
            return response

        def fold(state: list[Any], event: Event) -> list[Any]:
            state.append(event.data)
            return state

        def decide(state: list[Any]) -> Event:
            if not upgraded.is_set():
                upgraded.set()
                cairn.erase(stream="a", reason="test")
            return Event("Copied", state[-1])

        begin: list[Any] = [threading.Lock()]  # cannot be restored, so the retry continues from the folded state
        with mock.patch.object(cairn._client._caller, "do", upgrading), self.assertWarns(UserWarning), self.assertRaisesRegex(TypeError, "cannot retry"):
            cairn.decide("a", begin=begin, fold=fold, decide=decide)
