"""Handlers of groups: what the cases that all clients share can't show."""

import asyncio
import logging
import sys
import threading
import time
import unittest
import unittest.mock
from collections.abc import AsyncGenerator, Callable, Generator
from datetime import timedelta
from typing import Any

from cairn_events import AsyncCairn, Cairn, Delivery, Event, NewTimer, Park, RetryIn
from cairn_events.errors import CairnError
from tests import telemetry
from tests.proxy import Proxy


class Work(unittest.TestCase):
    proxy: Proxy

    @classmethod
    def setUpClass(cls) -> None:
        cls.proxy = Proxy()
        cls.addClassCleanup(cls.proxy.close)

    def test_a_slow_handler_keeps_its_event(self) -> None:
        with Cairn(**self.proxy.begin()) as client:
            client.define_group("slow", {"match": {"category": "a"}, "start": "beginning", "lease": "4s"})
            client.append("a", [Event("A"), Event("B")])
            seen: list[tuple[str, int]] = []
            stop = threading.Event()

            def handle(event: Delivery) -> Event:
                seen.append((event.type, event.attempt))
                if event.type == "A":
                    while sum(done.type == "settled" for done in client.read("$group-slow")) < 4:
                        time.sleep(0.01)  # each time after a third of the lease
                else:
                    stop.set()
                return Event("Done", event.type, stream="b")

            client.work("slow", handle, parallel=2, stop=stop)
            self.assertEqual([("A", 1), ("B", 1)], seen)
            self.assertEqual(["A", "B"], [event.data for event in client.read("b")])

    def test_an_append_may_settle_an_event_behind_others_of_its_key(self) -> None:
        with Cairn(**self.proxy.begin()) as client:
            client.define_group("g", {"match": {"category": "a"}, "start": "beginning"})
            client.append("a", [Event("A", n) for n in range(5)])
            seen: list[tuple[int, int]] = []
            stop = threading.Event()

            def handle(event: Delivery) -> None:
                seen.append((event.data, event.attempt))
                if event.data == 4:  # it came together with the last ones, which are done and not settled yet
                    client.append("b", Event("B"), settles=event)
                    stop.set()

            client.work("g", handle, stop=stop)
            self.assertEqual([(n, 1) for n in range(5)], seen)
            self.assertEqual(1, len([*client.read("b")]))

    def test_a_handler_that_blocks_the_event_loop_is_named(self) -> None:
        async def main() -> None:
            async with AsyncCairn(**self.proxy.begin()) as client:
                await client.define_group("late", {"match": {}, "start": "beginning", "lease": "1s"})
                await client.append("a", Event("A"))
                done = asyncio.Event()

                async def handle(event: Delivery) -> None:
                    time.sleep(1.5)
                    done.set()

                await client.work("late", handle, stop=done)

        with self.assertLogs("cairn_events", logging.WARNING) as logged:
            asyncio.run(main())
        self.assertIn("a handler blocked the event loop for ", "\n".join(logged.output))

    def test_two_handlers_of_this_program_may_get_the_same_events(self) -> None:
        async def keep(work: Any) -> None:
            await work._done.wait(None)  # the machine is suspended when the leases should be extended

        with (Cairn(**self.proxy.begin()) as client, unittest.mock.patch("cairn_events._work._Work.keep", keep),
              unittest.mock.patch("cairn_events._work._AHEAD", 1e6), self.assertLogs("cairn_events", logging.WARNING)):
            client.define_group("g", {"match": {"category": "a"}, "start": "beginning", "lease": "5s"})
            client.append(None, [Event("Warm", stream="a-1"), Event("Warm", stream="a-2")])
            # Both lanes ask for several events at once after that.
            warm = threading.Barrier(2, lambda: self.assertTrue(client.append("a-3", [Event("First"), Event("Second")])))
            again, free, stop = threading.Event(), threading.Event(), threading.Event()
            seen: list[str] = []

            def handle(event: Delivery) -> None:
                seen.append(event.type)
                if event.type == "Warm":
                    warm.wait(30)
                elif event.type == "Free":
                    free.set()
                elif event.type == "Second":
                    if free.is_set():
                        stop.set()
                elif seen.count("First") == 1:
                    self.assertTrue(again.wait(30))
                else:
                    again.set()
                    client.append("a-4", Event("Free"))
                    self.assertTrue(free.wait(30))  # the other lane is done with both

            client.work("g", handle, parallel=2, stop=stop)
            self.assertEqual((2, 2), (seen.count("First"), seen.count("Second")))

    def test_a_trace_goes_from_an_append_to_the_answer(self) -> None:
        begun = {"traceparent": "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01", "tracestate": "a=b"}
        with Cairn(**self.proxy.begin()) as client, unittest.mock.patch.dict(sys.modules, telemetry.modules()):
            client.define_group("g", {"match": {"category": "a"}, "start": "beginning"})
            token = telemetry.current.set(begun)
            client.append("a", Event("A"))
            telemetry.current.reset(token)
            seen: list[dict[str, str]] = []
            stop = threading.Event()

            def handle(event: Delivery) -> Event:
                seen.append(telemetry.current.get())
                stop.set()
                return Event("B", stream="b")

            client.work("g", handle, stop=stop)
            self.assertEqual([begun], seen)
            client.append("b", Event("C"))
            traces = [(event.type, event.traceparent, event.tracestate) for event in [*client.read("a"), *client.read("b")]]
            self.assertEqual([("A", *begun.values()), ("B", *begun.values()), ("C", "", "")], [one for one in traces if one[0] in "ABC"])

    def test_a_trace_never_fails_an_append(self) -> None:
        parent, longest = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01", "a=" + "b" * 510
        cases = [
            (parent, longest, 1, (parent, longest)),
            (parent, longest + "b", 1, (parent, "")),
            (parent, "a=\udcff", 1, (parent, "")),
            (parent, "a=b\n", 1, (parent, "")),
            ("00-0-0-00", "a=b", 1, ("", "")),
            ("", "a=b", 1, ("", "")),
            (parent, longest, 6000, (parent, "")),  # the copies would exceed the size of a request
        ]
        with Cairn(**self.proxy.begin()) as client, unittest.mock.patch.dict(sys.modules, telemetry.modules()):
            for i, (traceparent, tracestate, count, want) in enumerate(cases):
                with self.subTest(i):
                    token = telemetry.current.set({"traceparent": traceparent, "tracestate": tracestate})
                    try:
                        client.append(f"a-{i}", [Event("A")] * count)
                    finally:
                        telemetry.current.reset(token)
                    first = next(iter(client.read(f"a-{i}")))
                    self.assertEqual(want, (first.traceparent, first.tracestate))
            broken = unittest.mock.patch.object(sys.modules["opentelemetry.propagate"], "inject", side_effect=ValueError("no propagator"))
            with broken, self.assertLogs("cairn_events", "WARNING") as logs:
                client.append("b", Event("B"))
            self.assertIn("no propagator", logs.output[0])

    def test_a_trace_never_fails_a_timer(self) -> None:
        trace = {"traceparent": "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01", "tracestate": "a=" + '"' * 510}
        with Cairn(**self.proxy.begin()) as client, unittest.mock.patch.dict(sys.modules, telemetry.modules()):
            self.addCleanup(telemetry.current.reset, telemetry.current.set(trace))
            client.append("a", Event("B"), timers=[NewTimer("1h", [Event("A")] * 200)] * 16)
            client.append_at("1h", "a", [Event("A")] * 1000)
            self.assertEqual(17, len(list(client.timers())))

    def test_what_was_not_handled_goes_back(self) -> None:
        with Cairn(**self.proxy.begin()) as client:
            client.define_group("g", {"match": {}, "start": "beginning", "lease": "20s"})
            client.append("a", [Event("A"), Event("B")])

            def interrupted(event: Delivery) -> None:
                raise KeyboardInterrupt

            def handle(event: Delivery) -> None:
                seen.append(event.type)
                if event.type == "A":
                    threading.Timer(1, stop.set).start()  # meanwhile the next one would come
                    raise Park("a person must see it")

            with self.assertRaises(KeyboardInterrupt):
                client.work("g", interrupted)
            seen: list[str] = []
            stop = threading.Event()
            client.work("g", handle, stop=stop)
            self.assertEqual(["A"], seen)
            parked = client.request("GET", "/v1/groups/g/parked")["parked"]
            self.assertEqual("a person must see it", parked[0]["reason"])

    def handled(self, case: dict[str, Any], handle: Callable[[Cairn, Delivery], Any], calls: int, count: int = 3, attempts: int = 1,
                ) -> list[dict[str, Any]]:
        """Have so many events handled, until the handler has had so many calls. Return what is parked then."""
        with Cairn(**self.proxy.begin(case), attempt_timeout=30, retry_for=0.1) as client:
            client.define_group("g", {"match": {"category": "a"}, "start": "beginning", "attempts": attempts})
            client.append(None, [Event("A", n, stream=f"a-{n}") for n in range(count)])
            stop = threading.Event()
            seen: list[int] = []

            def call(event: Delivery) -> Any:
                seen.append(event.data)
                if len(seen) == calls:
                    stop.set()
                return handle(client, event)

            client.work("g", call, stop=stop)
            self.assertEqual(calls, len(seen))
            group = client.request("GET", "/v1/groups/g")
            self.assertEqual((0, 0), (group["under_way"], group["waiting"]))
            parked: list[dict[str, Any]] = client.request("GET", "/v1/groups/g/parked")["parked"]
            return parked

    def test_what_is_done_is_done_once(self) -> None:
        # The cluster can't be told for a while. Events that are handed out again would be handled twice.
        faults = [{"on": "settle", "do": "refuse", "code": "no-leader", "status": 503, "times": 5}, {"on": "settle", "do": "cut", "times": 2}]
        self.assertEqual([], self.handled({"faults": faults}, lambda client, event: None, 3))

    def test_a_generator_answers(self) -> None:
        def handle(client: Cairn, event: Delivery) -> Generator[Event, None, None]:
            yield Event("Done", stream="b")
            if event.data == 2:
                self.assertEqual(2, len(list(client.read("b"))))
                raise Park("the third one")

        self.assertEqual(["the third one"], [one["reason"] for one in self.handled({}, handle, 3)])

    def test_the_handled_event_is_no_answer(self) -> None:
        with self.assertLogs("cairn_events", logging.WARNING) as logged:
            self.assertEqual([], self.handled({}, lambda client, event: [event], 3))
        self.assertEqual(1, len(logged.output))
        self.assertIn("A handler may return None, an Event or a list of them", logged.output[0])

    def test_an_append_of_the_handler_that_can_never_be_stored(self) -> None:
        def handle(client: Cairn, event: Delivery) -> None:
            wrong = [Event("B", "x" * 1_200_000), Event("B", {"at": timedelta()}), Event("B", "half a \ud83d")][event.data]
            client.append("b", wrong, settles=event)

        with self.assertLogs("cairn_events", logging.ERROR):
            parked = self.handled({}, handle, 3, attempts=20)
        self.assertEqual([1, 1, 1], [one["attempts"] for one in parked])
        for why, one in zip(("too-large", "is not JSON", "surrogates not allowed"), parked):
            self.assertIn(why, one["reason"])

    def test_a_refused_append_may_be_the_cause_of_an_error(self) -> None:
        def handle(client: Cairn, event: Delivery) -> None:
            try:
                client.append("b", Event("B", tags=[""]), settles=event)
            except CairnError as error:
                if event.data == 0 and event.attempt == 1 and not event.redelivered:
                    raise RetryIn(0, "the handler decides") from error
                raise RuntimeError("no mail") from error

        with self.assertLogs("cairn_events", logging.ERROR):
            parked = self.handled({}, handle, 4, attempts=20)
        self.assertEqual(["RuntimeError: no mail"] * 3, [one["reason"] for one in parked])

    def test_the_cursor_of_a_database_is_no_answer(self) -> None:
        class Cursor:
            def __iter__(self) -> Generator[int, None, None]:
                raise LookupError("the statement returned no rows")
                yield 1

        def fail(event: Event) -> Event:
            raise LookupError("no address")

        answers: list[Any] = [Cursor(), map(fail, [Event("B")]), [Event("C", stream="b")]]
        with self.assertLogs("cairn_events", logging.WARNING):
            parked = self.handled({}, lambda client, event: answers[event.data], 3)
        self.assertEqual(["LookupError: no address"], [one["reason"] for one in parked])

    def test_an_error_without_a_text(self) -> None:
        class Silent(Exception):
            def __str__(self) -> str:
                raise ValueError

        def handle(client: Cairn, event: Delivery) -> None:
            raise Silent

        with self.assertLogs("cairn_events", logging.ERROR):
            self.assertEqual(3, len(self.handled({}, handle, 3)))

    def test_an_async_handler_needs_the_async_client(self) -> None:
        async def handle() -> None: ...

        with self.assertLogs("cairn_events", logging.ERROR):
            parked = self.handled({}, lambda client, event: handle(), 1, count=1)
        self.assertIn("only AsyncCairn can call", parked[0]["reason"])

    def test_handlers_of_the_async_client(self) -> None:
        async def generate(event: Delivery) -> AsyncGenerator[Event, None]:
            yield Event("B")

        async def answer(event: Delivery) -> Event:
            return Event("C")

        async def forget(event: Delivery) -> Any:
            return answer(event)

        async def forget_all(event: Delivery) -> Any:
            return [answer(event)]

        async def wait(event: Delivery) -> None:
            task = asyncio.create_task(asyncio.sleep(9))
            task.cancel()
            await task

        handlers: list[Callable[[Delivery], Any]] = [generate, lambda event: Event("D"), answer, forget, forget_all, wait]

        async def main() -> None:
            async with AsyncCairn(**self.proxy.begin()) as client:
                await client.define_group("g", {"match": {"category": "a"}, "start": "beginning", "attempts": 1})
                await client.append(None, [Event("A", n, stream=f"a-{n}") for n in range(len(handlers))])
                done = asyncio.Event()

                def handle(event: Delivery) -> Any:
                    if event.data == len(handlers) - 1:
                        done.set()
                    return handlers[event.data](event)

                await client.work("g", handle, stop=done)
                answers = [event.type async for event in client.read(category="a") if event.type != "A"]
                self.assertEqual(["B", "D", "C", "C"], answers)
                parked = (await client.request("GET", "/v1/groups/g/parked"))["parked"]
                for reason, one in zip(("has not run: await it", "was cancelled"), parked, strict=True):
                    self.assertIn(reason, one["reason"])

        with self.assertLogs("cairn_events", logging.ERROR):
            asyncio.run(main())

    def test_what_no_handler_has_begun_goes_back(self) -> None:
        fault = {"on": "settle", "do": "refuse", "code": "invalid-request", "status": 400, "skip": 2, "times": 1}
        for faults, older in (([], False), ([fault], True)):  # older nodes do not know the member that says it
            with self.subTest(older=older), Cairn(**self.proxy.begin({"faults": faults})) as client:
                client.define_group("g", {"match": {"category": "a"}, "start": "beginning", "lease": "24h"})
                client.append(None, [Event(type, stream=f"a-{type}") for type in "ABC"])
                seen: list[tuple[str, int, bool]] = []
                for last in "BC":
                    self.work_until(client, last, seen)
                    self.assertEqual(0, client.request("GET", "/v1/groups/g")["under_way"])
                self.assertEqual([("A", 1, False), ("B", 1, False), ("C", 1, older)], seen)

    def work_until(self, client: Cairn, last: str, seen: list[tuple[str, int, bool]]) -> None:
        stop = threading.Event()

        def handle(event: Delivery) -> None:
            seen.append((event.type, event.attempt, event.redelivered))
            if event.type == last:
                stop.set()

        client.work("g", handle, stop=stop)


class Verdicts(unittest.TestCase):
    def test_retry_in(self) -> None:
        pauses: list[tuple[float | timedelta, str]] = [(5, "5.000000s"), (timedelta(minutes=5), "300.000000s"), (3 * 86400, "86400.000000s"), (-1, "0.000000s")]
        for given, pause in pauses:
            self.assertEqual(pause, RetryIn(given).pause)
        wrong: list[Any] = ["5m", None, float("nan")]
        for one in wrong:
            with self.subTest(one), self.assertRaises((TypeError, ValueError)):
                RetryIn(one)


if __name__ == "__main__":
    unittest.main()
