"""Deciding steps, typed results and deadlines of processes."""

import threading
import unittest
from dataclasses import dataclass
from datetime import date, timedelta
from typing import Any

from cairn_events import AsyncProcess, Cairn, Event, Process, ProcessTest

from tests.proxy import Proxy, need_cairn

DAY = timedelta(days=1)
PLACED = Event("Placed", stream="hold-7", tags=["hold:7"])


def setUpModule() -> None:
    need_cairn()


def last_type(_: str, event: Event) -> str:
    return event.type


def expire(last: str) -> list[Event]:
    return [Event("Expired")] if last == "Placed" else []


@dataclass
class Receipt:
    day: date


class Steps(unittest.TestCase):
    def test_the_error_of_a_step_that_runs_once_is_logged(self) -> None:
        def broken_step(_: object) -> None:
            raise TypeError("no card")

        def charge(p: Process) -> None:
            p.do_once("Charged", broken_step)

        kit = ProcessTest("charge", charge, key="hold", begins="Placed")
        with self.assertLogs("cairn_events", "ERROR") as logs, self.assertRaisesRegex(Exception, "no card"):
            kit.append(PLACED)
        self.assertIn("in broken_step", logs.output[0])

    def test_the_test_kit_decides(self) -> None:
        def by_stream(p: Process) -> None:
            p.decide("Checked", "hold-7", begin="", fold=last_type, decide=expire)

        async def with_query(p: AsyncProcess) -> None:
            await p.decide("Checked", "hold-7", query=[{"types": ["Paid"]}], begin=str, fold=last_type, decide=expire)

        def by_row(p: Process) -> None:
            p.decide("Checked", row=("holds", "hold-7"), decide=expire)

        cases: list[tuple[Any, str]] = [(by_stream, "Expired"), (with_query, "Placed"), (by_row, "Expired")]
        for function, want in cases:
            with self.subTest(function.__name__):
                test = ProcessTest("expire", function, key="hold", begins="Placed")
                test.set_row("holds", "hold-7", "Placed")
                test.append(PLACED, Event("Paid", stream="payments"))
                self.assertEqual(want, test.read("hold-7")[-1].type)
                self.assertIs(want == "Expired", test.read("expire-7")[1].data)

    def test_a_payment_overtakes_a_deciding_step(self) -> None:
        proxy, stop = Proxy(), threading.Event()
        self.addCleanup(proxy.close)
        limit = threading.Timer(30, stop.set)
        limit.start()
        self.addCleanup(limit.cancel)
        with Cairn(**proxy.begin()) as client:
            def overtaken(last: str) -> list[Event]:
                if last == "Placed":
                    client.append("hold-7", Event("Paid"))
                return expire(last)

            def function(p: Process) -> None:
                p.decide("Checked", "hold-7", begin="", fold=last_type, decide=overtaken)
                stop.set()

            client.define_process("expire", key="hold", begins="Placed")
            client.append("hold-7", PLACED)
            client.process("expire", function, key="hold", begins="Placed", stop=stop)
            self.assertEqual(["Placed", "Paid"], [event.type for event in client.read("hold-7")])
            self.assertIs(False, list(client.read("expire-7"))[1].data)

    def test_results_and_states_are_converted_like_event_data(self) -> None:
        def function(p: Process) -> None:
            if p.begun.type == "Placed":
                p.do("Charged", lambda _: Receipt(date(2030, 1, 1)))
                p.restart(Receipt(date(2030, 1, 2)))
            state: object = p.begun.data
            p.do("Noted", lambda _: state)

        test = ProcessTest("expire", function, key="hold", begins="Placed")
        test.append(PLACED)
        self.assertEqual([{"day": "2030-01-01"}, {"day": "2030-01-02"}], [event.data for event in test.read("expire-7") if "." not in event.type])

    def test_the_position_includes_earlier_events(self) -> None:
        def function(p: Process) -> None:
            p.do("Reserved", lambda step: step.also.extend([Event("Taken", stream="stock")] * 10))
            p.do("Read", lambda step: step.position)

        test = ProcessTest("expire", function, key="hold", begins="Placed")
        test.append(PLACED)
        self.assertGreaterEqual(test.read("expire-7")[2].data, test.read("stock")[-1].position)

    def test_only_a_relative_deadline_moves(self) -> None:
        self.assertEqual((10, 14), (self.day_of_reminder(absolute=True), self.day_of_reminder(absolute=False)))

    def day_of_reminder(self, absolute: bool) -> object:
        def old(p: Process) -> None:
            p.wait("Paid")

        def new(p: Process) -> None:
            p.do("Inserted", lambda _: None)
            now = p.now()
            p.sleep_until((start if absolute else now) + 10 * DAY)
            p.do("Reminded", lambda _: (test.now() - start).days)
            old(p)

        test = ProcessTest("expire", old, key="hold", begins="Placed", hears=["Paid", "Viewed"])
        start = test.now()
        test.append(PLACED)
        test.advance(4 * DAY)
        test.deploy(new)
        test.append(Event("Viewed", tags=["hold:7"]))
        test.advance(20 * DAY)
        return next(event.data for event in test.read("expire-7") if event.type == "Reminded")
