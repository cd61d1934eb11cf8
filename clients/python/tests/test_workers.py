"""The program around workers and processes: classes of failures, definitions, async tests and inherited tags."""

import asyncio
import threading
import unittest
from collections.abc import Callable
from datetime import timedelta
from typing import Any

from cairn_events import AsyncProcess, AsyncProcessTest, Cairn, Delivery, Event, Failure, NewTimer, Park, Process, ProcessTest, Step
from tests.proxy import Proxy, need_cairn

PLACED = Event("OrderPlaced", tags=["order:7"])
HOUR = timedelta(hours=1)


def setUpModule() -> None:
    need_cairn()


class PaymentFailure(Failure):
    pass


class CardDeclined(PaymentFailure):
    def __init__(self, code: int, bank: str) -> None:
        self.code, self.bank = code, bank

    def __str__(self) -> str:
        return f"{self.bank} says {self.code}"


class Unreachable(Failure, OSError):
    pass


def raises(failure: Failure) -> Callable[[Step], None]:
    def step(_: Step) -> None:
        raise failure

    return step


def steps(orders: ProcessTest | AsyncProcessTest) -> list[str]:
    return [event.type for event in orders.read("fulfil-7") if not event.type.startswith("fulfil.")]


class Classes(unittest.TestCase):
    def caught(self, failure: Failure) -> list[Failure]:
        """Return what the function gets in each of its runs."""
        all: list[Failure] = []

        def function(p: Process) -> None:
            try:
                p.do("Charged", raises(failure))
            except Failure as error:
                all.append(error)
            p.sleep(HOUR)

        orders = ProcessTest("fulfil", function, key="order", begins="OrderPlaced")
        orders.append(PLACED)
        orders.advance(HOUR)
        self.assertGreater(len(all), 1)
        return all

    def test_a_failure_keeps_its_class_and_its_text(self) -> None:
        for failure in (Failure("no"), PaymentFailure("two\nlines"), PaymentFailure(), CardDeclined(51, "the bank"), Unreachable("down")):
            with self.subTest(repr(failure)):
                for got in self.caught(failure):
                    self.assertIsInstance(got, type(failure))
                    self.assertEqual((type(failure).__name__, str(failure)), (type(got).__name__, str(got)))

    def test_a_class_that_the_function_defines_in_each_run(self) -> None:
        kept: list[type] = []

        def function(p: Process) -> None:
            class SoldOut(Failure):
                pass

            kept.append(SoldOut)
            try:
                p.do("Reserved", raises(SoldOut("no tea")))
            except SoldOut:
                p.do("Reordered", lambda step: None)

        orders = ProcessTest("fulfil", function, key="order", begins="OrderPlaced")
        orders.append(PLACED)
        self.assertEqual(["Reordered"], steps(orders))

    # A plain Failure with such a text is stored as another program stores its classes.

    def test_a_class_of_another_program(self) -> None:
        with self.assertLogs("cairn_events", "WARNING") as logged:
            got = self.caught(Failure("no [class Stolen, PaymentFailure]"))
        self.assertEqual({(PaymentFailure, "no")}, {(type(one), str(one)) for one in got})
        self.assertIn("the class Stolen", logged.output[0])

    def test_two_classes_with_one_name(self) -> None:
        one, other = (type("Refused", (Failure,), {"__module__": module}) for module in ("cards", "wallets"))
        self.assertEqual({other}, {type(got) for got in self.caught(other("no"))})
        with self.assertRaisesRegex(Park, "may be cards.Refused or wallets.Refused"):
            self.caught(Failure(f"no [class {one.__name__}]"))


class AsyncTests(unittest.IsolatedAsyncioTestCase):
    async def test_process_test(self) -> None:
        async def function(p: AsyncProcess) -> None:
            await p.sleep(HOUR)
            await p.do("Shipped", lambda step: asyncio.sleep(0))
            raise Park("no address")

        def blocking(p: Process) -> None:
            p.sleep(HOUR)
            p.do("Shipped", lambda step: None)
            raise Park("no address")

        functions: list[Any] = [function, blocking]
        for one in functions:
            orders = ProcessTest("fulfil", one, key="order", begins="OrderPlaced")
            orders.append(PLACED)
            with self.assertRaisesRegex(Park, "no address"):
                orders.advance(HOUR)
            self.assertEqual(["Shipped"], steps(orders))

    async def test_steps_use_the_loop_of_the_test(self) -> None:
        loop = asyncio.get_running_loop()

        async def function(p: AsyncProcess) -> None:
            await p.sleep(HOUR)
            await p.wait_row("stock", "tea", "state.left > 0")
            await p.do("Shipped", lambda step: loop.create_task(asyncio.sleep(0)))

        orders = AsyncProcessTest("fulfil", function, key="order", begins="OrderPlaced")
        await orders.append(PLACED)
        await orders.advance(HOUR)
        await orders.retry()
        self.assertEqual([], steps(orders))
        await orders.set_row("stock", "tea", {"left": 1})
        self.assertEqual(["Shipped"], steps(orders))


class Nodes(unittest.TestCase):
    proxy: Proxy

    @classmethod
    def setUpClass(cls) -> None:
        cls.proxy = Proxy()
        cls.addClassCleanup(cls.proxy.close)

    def test_an_event_between_the_definition_and_the_first_worker_begins_a_process(self) -> None:
        stop = threading.Event()
        begun: list[str] = []

        def function(p: Process) -> None:
            begun.append(p.begun.stream)
            stop.set()

        with Cairn(**self.proxy.begin()) as client:
            client.define_process("fulfil", key="order", begins="OrderPlaced")
            self.assertEqual("tag:order", client.request("GET", "/v1/groups/fulfil")["key"])
            client.append("order-7", PLACED)
            client.process("fulfil", function, key="order", begins="OrderPlaced", stop=stop)
        self.assertEqual(["order-7"], begun)

    def test_an_erasure_by_tag_reaches_answers_that_inherit_tags(self) -> None:
        for inherit in (False, True):
            with self.subTest(inherit=inherit), Cairn(**self.proxy.begin({"faults": [{"on": "append", "do": "cut", "skip": 1, "times": 1}]})) as client:
                stop = threading.Event()

                def handle(event: Delivery) -> Any:
                    mail = Event("MailSent", "Ann", stream="mail", tags=["mail:1", "order:7"], id=f"sent-{event.data}")
                    if event.data == 0:
                        return mail
                    if event.data == 1:
                        client.append("mail", mail, key="second", settles=event, timers=[NewTimer(timedelta(days=1), Event("Reminded", "Ann"))])
                    else:
                        client.decide("mail", begin=0, fold=lambda n, _: n, decide=lambda n: mail, settles=event)
                        stop.set()
                    return None

                client.define_group("mailer", {"match": {"category": "order"}})
                client.append("order-7", [Event("OrderPlaced", n, tags=["customer:1", "order:7"]) for n in range(3)])
                client.work("mailer", handle, stop=stop, inherit_tags=inherit)
                client.request("POST", "/v1/erasures", {"tag": "customer:1", "reason": "asked for"})
                tags = ["customer:1"] * inherit + ["mail:1", "order:7"]
                self.assertEqual([(tags, inherit)] * 3, [(sorted(event.tags), event.erased) for event in client.read("mail")])
                self.assertEqual([inherit], [event.erased for event in client.read("$timers") if event.type == "timer-append"])


if __name__ == "__main__":
    unittest.main()
