"""Mistakes of applications that must not lose data or go unnoticed."""

import threading
import unittest
from datetime import timedelta
from itertools import count
from typing import Any
from unittest import mock

from cairn_events import Cairn, Event, Process, ProcessTest
from cairn_events.errors import InvalidEvent, InvalidRequest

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

    def test_initial_state_keeps_sentinels(self) -> None:
        unset = object()
        begin = {"owner": unset}
        state = self.connect().decide("a-1", begin=begin, fold=lambda state, _: state, decide=lambda _: []).state
        self.assertIsNot(begin, state)
        self.assertIs(unset, state["owner"])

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
            test.advance(timedelta(minutes=90))
            self.assertEqual(expected, test.read("remind-1")[-1].type)
