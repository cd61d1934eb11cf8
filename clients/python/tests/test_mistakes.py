"""Mistakes of applications that must not lose data or go unnoticed."""

import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from enum import Enum
from functools import partial
from itertools import count
from typing import Any
from unittest import mock
from uuid import uuid4

from cairn_events import Cairn, Event, NewTimer, Process, ProcessTest
from cairn_events.errors import AlreadySettled, InvalidEvent, InvalidRequest

from tests.proxy import Proxy, need_cairn


class Mistakes(unittest.TestCase):
    proxy: Proxy

    @classmethod
    def setUpClass(cls) -> None:
        cls.proxy = Proxy()
        cls.addClassCleanup(cls.proxy.close)

    def connect(self, *faults: dict[str, Any]) -> Cairn:
        cairn = Cairn(**self.proxy.begin({"faults": faults}))
        self.addCleanup(cairn.close)
        cairn.append("a-1", Event("Booked"))
        return cairn

    def test_wrong_arguments_change_nothing(self) -> None:
        cairn: Any = self.connect()
        rejected = (InvalidEvent, InvalidRequest, ValueError)
        self.assertRaises(rejected, cairn.append, "a-1", Event("Booked"), conditions=[{"stream": "a-1", "expected_version": 0}])
        self.assertRaises(rejected, list, cairn.query([{"tag": "a"}]))
        self.assertRaises(rejected, cairn.delete, "a-1", before="")
        self.assertRaises(rejected, cairn.delete, "a-1", before=False)
        self.assertEqual(1, len(list(cairn.read("a-1"))))

    def test_truncation_requires_a_version(self) -> None:
        cairn: Any = self.connect()
        cairn.append("a-1", Event("Booked"))
        self.assertRaises(TypeError, cairn.truncate, "a-1")
        for before in (None, 0, -1, "", True):
            self.assertRaisesRegex(ValueError, "first version to keep", cairn.truncate, "a-1", before=before)
        cairn.truncate("a-1", before=2)
        self.assertEqual([2], [event.version for event in cairn.read("a-1")])
        with self.assertWarnsRegex(UserWarning, "truncate") as caught:
            cairn.delete("a-1", before=None)
        self.assertEqual(__file__, caught.filename)
        self.assertEqual([], list(cairn.read(category="a")))

    def test_new_event_for_another_stream_is_rejected(self) -> None:
        cairn, events = self.connect(), [Event("Withdrawn"), Event("Deposited", stream="b-2")]
        self.assertRaisesRegex(ValueError, "pass None", cairn.append, "b-1", events)
        self.assertRaisesRegex(ValueError, "pass None", cairn.append_at, "1h", "b-1", events)
        cairn.append("b-1", cairn.read("a-1"))
        self.assertEqual([("b-1", "Booked")], [(event.stream, event.type) for event in cairn.read(category="b")])

    def test_begin_may_be_a_class_or_a_function(self) -> None:
        @dataclass
        class Seats:
            taken: int = 0

            def __call__(self) -> None:
                raise AssertionError("an instance is a state, not a factory")

        def fold(seats: Seats, _: Event) -> Seats:
            seats.taken += 1
            return seats

        cairn = self.connect()
        self.assertEqual(1, cairn.decide("a-1", begin=Seats, fold=fold, decide=lambda _: []).state.taken)
        forms: list[Any] = [Seats, lambda: Seats(0), partial(Seats, 0), Seats()]
        for begin in forms:
            states = [cairn.decide(stream, begin=begin, fold=fold, decide=lambda _: []).state for stream in ("a-1", "a-1", "a-2")]
            self.assertEqual([Seats(1), Seats(1), Seats(0)], states)

    def test_every_decision_has_a_position(self) -> None:
        cairn = self.connect()
        made = [cairn.decide("b-1", begin=0, fold=lambda *_: 1, decide=lambda n: [] if n else [Event("Opened")]) for _ in range(2)]
        self.assertEqual([cairn.event_at("b-1", 1).position] * 2, [decision.position for decision in made])

    def test_initial_state_keeps_its_identity(self) -> None:
        begin = {"owner": object()}
        self.assertIs(begin, self.connect().decide("a-1", begin=begin, fold=lambda state, _: state, decide=lambda _: []).state)

    def test_decide_may_modify_the_initial_state(self) -> None:
        def decide(state: list[int]) -> Event:
            state.append(1)
            return Event("Counted", state)

        cairn, begin = self.connect(), [0]
        for stream in ("b-1", "b-2"):
            cairn.decide(stream, begin=begin, fold=lambda state, _: state, decide=decide)
            self.assertEqual([[0, 1]], [event.data for event in cairn.read(stream)])

    def retried(self, begin: list[Any], stored: int, step: int) -> tuple[list[int], int]:
        """Run a decider that adds step to its count and conflicts twice. Return the counts it saw and the number of folds."""
        cairn, folds = self.connect(), count()
        seen: list[int] = []

        def fold(state: list[Any], _: Event) -> list[Any]:
            next(folds)
            state[0]["n"] += 1
            return state

        def decide(state: list[Any]) -> Event:
            seen.append(state[0]["n"])
            state[0]["n"] += step
            if len(seen) < 3:
                cairn.append(f"a-{stored}", Event("Booked"))
            return Event("Counted")

        cairn.decide(f"a-{stored}", begin=begin, fold=fold, decide=decide, tries=3)
        return seen, next(folds)

    def test_retry_sees_only_stored_events(self) -> None:
        self.assertEqual(([1, 2, 3], 3), self.retried([{"n": 0}], stored=1, step=0))
        self.assertEqual([1, 2, 3], self.retried([{"n": 0}], stored=1, step=1)[0])
        self.assertEqual([0, 1, 2], self.retried([{"n": 0}], stored=0, step=1)[0])

    def test_retry_fails_if_begin_is_lost(self) -> None:
        with self.assertWarns(UserWarning), self.assertRaisesRegex(TypeError, "cannot retry"):
            self.retried([{"n": 0}, threading.Lock()], stored=1, step=1)

    def test_wrong_types_are_explained(self) -> None:
        cairn: Any = self.connect()
        self.assertRaisesRegex(TypeError, "returned None", cairn.decide, "a-1", begin=0, fold=lambda *_: 0, decide=lambda _: None)
        self.assertRaisesRegex(TypeError, "expected a datetime", list, cairn.rows("a", at_time=date(2030, 1, 1)))

    def test_payload_conversions(self) -> None:
        class Kind(Enum):
            BOOK = "book"

        @dataclass
        class Loan:
            terms: object

        cairn, uuid = self.connect(), uuid4()
        data = Loan({Kind.BOOK: (uuid, date(2030, 1, 2), datetime(2030, 1, 2, tzinfo=timezone.utc), Decimal("1.5"))})
        cairn.append("b-1", Event("Lent", data, meta={"request": uuid}))
        self.assertEqual({"terms": {"book": [str(uuid), "2030-01-02", "2030-01-02T00:00:00.000000Z", 1.5]}}, cairn.event_at("b-1", 1).data)
        self.assertRaisesRegex(ValueError, "time zone", cairn.append, "b-1", Event("Lent", datetime.fromisoformat("2030-01-02")))

    def test_concurrent_appends_with_timers(self) -> None:
        cairn, due = self.connect(), Event("Due")

        def place(n: int) -> list[str]:
            result = cairn.append(f"order-{n}", Event("Placed"), key="place", timers=[NewTimer("1h", due, version=1, key=f"k{n}"), NewTimer("2h", due)])
            return [timer["timer"] for timer in result.get("timers", [])]

        with ThreadPoolExecutor(4) as pool:
            ids = list(pool.map(place, range(8)))
        self.assertEqual(place(0), ["k0/0", ids[0][1]])
        self.assertCountEqual([timer["id"] for timer in cairn.timers()], [one for pair in ids for one in pair])

    def test_rescheduling_with_another_delay(self) -> None:
        cairn, due = self.connect(), Event("Due")
        old = cairn.append_at("1h", "a-1", due)["timer"]
        self.assertEqual(cairn.reschedule_timer(old, "2h", "a-1", due), cairn.reschedule_timer(old, "2h", "a-1", due))
        self.assertRaises(AlreadySettled, cairn.reschedule_timer, old, "3h", "a-1", due)

    def test_reset_clears_the_checkpoint_of_rows(self) -> None:
        cairn, store = self.connect(), mock.Mock()
        store.load.return_value = cairn.position()
        cairn.define_projection("a", {"match": {"category": "a"}})
        for _ in range(2):
            self.assertTrue(next(cairn.follow_rows("a", checkpoint=store)).reset)
            store.load.return_value = store.save.call_args.args[0]
            self.assertRegex(store.load(), "^0@.")

    def test_initial_state_that_cannot_be_copied(self) -> None:
        with self.assertWarnsRegex(UserWarning, "cannot be copied"):
            self.connect().decide("a-1", begin=threading.Lock(), fold=lambda state, _: state, decide=lambda _: [])

    def test_outage_is_logged(self) -> None:
        cairn = self.connect({"on": "follow", "do": "drop", "times": 4})
        with mock.patch("cairn_events._outage.monotonic", side_effect=count(0, 30)), self.assertLogs("cairn_events") as logs:
            next(cairn.follow())
        self.assertRegex("|".join(logs.output), r"^[^|]*for 30 s[^|]*\|[^|]*for 90 s[^|]*\|[^|]*resumed$")

    def test_outage_is_passed_to_the_callback(self) -> None:
        errors: list[Exception] = []
        next(self.connect({"on": "follow", "do": "drop", "times": 2}).follow(interrupted=errors.append))
        self.assertEqual(2, len(errors))

    def test_sleep_accepts_text(self) -> None:
        def remind(p: Process) -> None:
            p.sleep("1h")
            p.sleep((p.now() + timedelta(hours=1)).isoformat())

        need_cairn()
        test = ProcessTest("remind", remind, key="a", begins="Booked")
        test.append(Event("Booked", tags=["a:1"]))
        for expected in ("remind.Waiting", "remind.Ended"):
            test.advance("90m")
            self.assertEqual(expected, test.read("remind-1")[-1].type)
