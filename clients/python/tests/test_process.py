"""Processes: what the cases that all clients share can't show."""

import asyncio
import contextlib
import gc
import logging
import os
import random
import subprocess
import sys
import tempfile
import threading
import time
import unittest
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any
from unittest import mock

from cairn_events import AsyncCairn, AsyncProcess, Cairn, Event, Failure, Park, Process, ProcessTest, Step
from cairn_events.errors import Forbidden
from tests import telemetry
from tests.proxy import Proxy, need_cairn

DAY = timedelta(days=1)


def setUpModule() -> None:
    need_cairn()


def about(type: str, data: Any = None) -> Event:
    return Event(type, data, tags=["order:7"])


def story(events: list[Event]) -> str:
    return " ".join(event.type.removeprefix("fulfil.") for event in events)


def new_test(function: Callable[[Any], Any], crash: Callable[[str], bool] = lambda step: False) -> ProcessTest:
    return ProcessTest("fulfil", function, key="order", begins="OrderPlaced", hears=["PaymentReceived", "OrderCancelled"], crash=crash)


class Bank:
    """Takes each key once, as payment providers do."""

    def __init__(self, refuses: str = "") -> None:
        self.refuses = refuses
        self.done: dict[str, str] = {}
        self.asked = 0

    def ask(self, what: str) -> Callable[[Step], str]:
        def do(step: Step) -> str:
            self.asked += 1
            if what == self.refuses:
                raise Failure("the card is blocked")
            self.done[step.key] = what
            return what + "!"

        return do

    def fulfil(self, p: Process) -> None:
        p.do("StockReserved", lambda step: step.also.append(Event("ItemTaken", stream="stock")))
        p.on_failure("StockReleased", self.ask("release"))
        deposit = p.do("DepositCharged", self.ask("charge"))
        p.on_failure("DepositRefunded", self.ask("refund " + deposit))
        paid = p.wait("PaymentReceived", "OrderCancelled", within=timedelta(minutes=15))
        if not paid or paid.type == "OrderCancelled":
            raise Failure("not paid")
        p.do("OrderShipped", self.ask("ship"))


class Tests(unittest.TestCase):
    """ProcessTest, and with it what functions do."""

    def test_an_order(self) -> None:
        undone = "Begun StockReserved DepositCharged Waiting Waited DepositRefunded StockReleased Ended"
        for refuses, event, expected, done in (
            ("", "PaymentReceived", "Begun StockReserved DepositCharged Waiting Waited OrderShipped Ended", ["charge", "ship"]),
            ("", "OrderCancelled", undone, ["charge", "refund charge!", "release"]),
            ("", "", undone, ["charge", "refund charge!", "release"]),
            ("charge", "", "Begun StockReserved Failed StockReleased Ended", ["release"]),
        ):
            for crashes in (False, True):
                with self.subTest(expected, crashes=crashes):
                    bank = Bank(refuses)
                    orders = new_test(bank.fulfil, lambda step: crashes)
                    orders.append(about("OrderPlaced"))
                    if event:
                        orders.append(about(event))
                    orders.advance(timedelta(hours=1))
                    self.assertEqual(expected, story(orders.read("fulfil-7")))
                    self.assertEqual(done, list(bank.done.values()))
                    self.assertEqual(crashes, bank.asked > len(bank.done) + 1)
                    self.assertEqual(1, len(orders.read("stock")))

    def test_a_step_that_fails_is_done_again(self) -> None:
        attempts: list[int] = []

        def ask(step: Step) -> int:
            attempts.append(step.attempt)
            if len(attempts) < 3:
                raise ConnectionError("busy")
            return step.attempt

        def function(p: Process) -> None:
            try:
                p.do("Asked", ask)
            except Exception:  # a process can't decide by an error that may pass
                p.do("Dropped", lambda step: None)
            p.do("Told", ask)

        orders = new_test(function)
        for _ in range(2):
            with self.assertRaisesRegex(Exception, "Asked: ConnectionError: busy"):
                orders.append(*[about("OrderPlaced")] if not attempts else [])
        orders.append()
        self.assertEqual("Begun Asked Told Ended", story(orders.read("fulfil-7")))
        self.assertEqual([1, 2, 3, 1], attempts)

    def test_a_step_that_must_not_be_done_twice(self) -> None:
        def function(p: Process) -> None:
            seat = p.do_once("Booked", lambda step: "14A")
            p.do("Told", lambda step: seat)

        orders = new_test(function, lambda step: step == "Booked")
        with self.assertRaisesRegex(Park, "nobody knows whether Booked has happened"):
            orders.append(about("OrderPlaced"))
        started = orders.read("fulfil-7")[1]
        orders.append(Event("Booked", "15B", stream="fulfil-7", id=started.data["id"]))
        self.assertEqual("Begun Started Booked Told Ended", story(orders.read("fulfil-7")))
        self.assertEqual("15B", orders.read("fulfil-7")[3].data)

    def test_a_restart_and_a_sleep(self) -> None:
        def function(p: Process) -> None:
            n = p.do("Counted", lambda step: int(p.begun.data) + 1)
            p.sleep(timedelta(days=1))
            if n < 3:
                p.restart(n)
            paid = p.wait("PaymentReceived")
            p.do("Told", lambda step: [n, paid.data])

        orders = new_test(function)
        orders.append(about("OrderPlaced", 0), about("PaymentReceived", "early"))
        orders.advance(timedelta(days=3))
        self.assertEqual(" ".join(["Begun Counted Waiting Waited"] * 3 + ["Waited Told Ended"]), story(orders.read("fulfil-7")))

    def test_mistakes(self) -> None:
        def generator(p: Process) -> Any:
            yield p.do("Asked", lambda step: None)

        mistakes: list[tuple[str, Callable[[Process], Any]]] = [
            ("random values", lambda p: p.do(f"Asked {random.random()}", lambda step: None)),
            ("contains a yield", generator),
            ("expected a duration", waits_for_text),
            ("has no time zone", lambda p: p.sleep_until(datetime(2030, 1, 1))),
            ("waits for no event, and without a limit", lambda p: p.wait()),
            ("Sent was done, and its result can't be stored: .* has no stream", lambda p: p.do("Sent", lambda step: step.also.append(Event("A")))),
            ("can't be stored: .* is not JSON", lambda p: p.restart({1})),
            ("sequentially", lambda p: p.do("Asked", lambda step: p.sleep(timedelta(0)))),
            ("Read was done, and its result can't be stored: .* is not JSON", lambda p: p.do("Read", lambda step: object())),
            ("type cairn workflow retry fulfil order:7 with a --result that can be stored", lambda p: p.do_once("Read", lambda step: object())),
            ("PaymentRecieved, which is not among the types", lambda p: p.wait("PaymentRecieved")),
            ("belong to workflows", lambda p: p.do("fulfil.Ended", lambda step: None)),
            ("Released was to undo a step, and failed: blocked", undo),
        ]
        for mistake, function in mistakes:
            with self.subTest(mistake), self.assertRaisesRegex(Exception, mistake):
                new_test(function).append(about("OrderPlaced"))
        for name in ("", "a-b"):
            with self.assertRaises(ValueError):
                ProcessTest(name, undo, key="order", begins="OrderPlaced")

    def test_another_way_than_before(self) -> None:
        before = True

        def busy(step: Step) -> None:
            raise ConnectionError("busy")

        def another_step(p: Process) -> None:
            p.do("Charged" if before else "Refunded", busy)

        def another_order(p: Process) -> None:
            for type in ("A", "B") if before else ("B", "A"):
                p.do(type, lambda step: None)
            p.wait("PaymentReceived")

        def a_missing_step(p: Process) -> None:
            if before:
                p.do("A", lambda step: None)
            p.wait("PaymentReceived")

        for function, mistake in (
            (another_step, "reached Refunded, but an earlier run reached Charged"),
            (another_order, "reached B, but an earlier run reached A"),
            (a_missing_step, "reached wait/PaymentReceived, but an earlier run reached A"),
        ):
            with self.subTest(mistake):
                before = True
                orders = new_test(function)
                with contextlib.suppress(Exception):
                    orders.append(about("OrderPlaced"))
                before = False
                for _ in range(2):
                    with self.assertRaisesRegex(Park, mistake):
                        orders.append(about("PaymentReceived"))

    def test_an_async_function_does_one_thing_after_the_other(self) -> None:
        async def ask(step: Step) -> str:
            await asyncio.sleep(0)
            return "yes"

        async def good(p: AsyncProcess) -> None:
            answer = await p.do("Asked", ask)
            paid = await p.wait("PaymentReceived", within=timedelta(0))
            if answer == "yes" and not paid:
                raise Failure("not paid")

        async def forgets(p: AsyncProcess) -> None:
            asked = p.do("Asked", ask)
            try:
                await p.do("Told", ask)
            finally:
                asked.close()

        async def hurries(p: AsyncProcess) -> None:
            try:
                await asyncio.wait_for(p.do("Asked", slow), 0.01)
            except asyncio.TimeoutError:
                await p.do("Dropped", ask)

        async def slow(step: Step) -> None:
            await asyncio.sleep(9)

        orders = new_test(good)
        orders.append(about("OrderPlaced"))
        self.assertEqual("Begun Asked Waited Ended", story(orders.read("fulfil-7")))
        for function, mistake in ((forgets, "before Asked had completed: .* await each call"), (hurries, "Asked was cancelled")):
            orders = new_test(function)
            with self.subTest(mistake), self.assertRaisesRegex(Exception, mistake):
                orders.append(about("OrderPlaced"))
            self.assertEqual([], orders.read("fulfil-7"))

    def test_the_time(self) -> None:
        def function(p: Process) -> None:
            p.sleep(timedelta(seconds=1.5))
            p.do("Slept", lambda step: p.now().isoformat())
            p.sleep_until(p.begun.appended_at + DAY)
            p.do("Slept", lambda step: p.now().isoformat())
            paid = p.wait_until(p.now() - timedelta(hours=1), "PaymentReceived")
            p.do("Told", lambda step: bool(paid))

        for hours, in_time in ((22, True), (23.5, False)):
            with self.subTest(hours):
                orders = new_test(function)
                start = orders.now()
                orders.append(about("OrderPlaced"))
                orders.advance(timedelta(hours=hours))
                self.assertEqual(start + timedelta(hours=hours), orders.now())
                orders.append(about("PaymentReceived"))
                orders.advance(DAY)
                slept = [datetime.fromisoformat(text) - start for text in results(orders, "Slept")]
                self.assertEqual([timedelta(seconds=1.5), DAY], slept)
                self.assertEqual([in_time], results(orders, "Told"))

    def test_a_wait_for_a_row(self) -> None:
        def function(p: Process) -> None:
            for within in (DAY, None):
                stock: object = p.wait_row("stock", "stock-1", "state.left > 0", within=within)
                p.do("Seen", lambda step: stock)

        orders = new_test(function)
        orders.append(about("OrderPlaced"))
        orders.advance(9 * DAY)
        orders.set_row("stock", "stock-2", {"left": 1})
        self.assertEqual([None], results(orders, "Seen"))
        orders.set_row("stock", "stock-1", {"left": 3})
        self.assertEqual([None, {"left": 3}], results(orders, "Seen"))

    def test_a_deploy_sorts_the_types_of_a_wait_and_hears_another(self) -> None:
        def version(types: list[str], last: list[str]) -> Callable[[Process], None]:
            def function(p: Process) -> None:
                if not p.wait(*types, within=DAY):
                    raise Failure("not paid")
                p.do("Shipped", lambda step: None)
                end = p.wait(*last)
                p.do("Closed", lambda step: end.type)

            return function

        types = ["PaymentReceived", "OrderCancelled"]
        orders = new_test(version(types, ["OrderCancelled"]))
        orders.append(about("OrderPlaced"), about("PaymentReceived"))
        orders.deploy(version(sorted(types), ["Delivered", "OrderCancelled"]), hears=[*types, "Delivered"])
        orders.advance(2 * DAY)
        orders.append(about("Delivered"))
        self.assertEqual([None], results(orders, "Shipped"))
        self.assertEqual(["Delivered"], results(orders, "Closed"))
        self.assertEqual([{}], results(orders, "fulfil.Ended"))

    def test_deadline_after_inserted_wait(self) -> None:
        def inserted(p: Process) -> None:
            p.wait("PaymentReceived")
            p.sleep_until(p.now() + 14 * DAY)
            p.do("Reminded", lambda step: None)
            p.wait("OrderCancelled")

        def original(p: Process) -> None:
            p.wait("OrderCancelled")

        orders = new_test(original)
        orders.append(about("OrderPlaced"))
        orders.advance(20 * DAY)
        orders.deploy(inserted)
        orders.append(about("PaymentReceived"))
        orders.advance(13 * DAY)
        self.assertEqual([], results(orders, "Reminded"))
        orders.advance(DAY)
        self.assertEqual([None], results(orders, "Reminded"))

    def test_strict_replay_requires_declared_removals(self) -> None:
        def ship(p: Process) -> None:
            p.do("Shipped", lambda step: None)

        def original(p: Process) -> None:
            p.on_failure("Released", lambda step: None)
            p.from_now_on("delay")
            p.named("grace").sleep(DAY)

        orders = ProcessTest("fulfil", original, key="order", begins="OrderPlaced", strict=True)
        orders.append(about("OrderPlaced"))
        orders.deploy(ship)
        with self.assertRaisesRegex(Park, "runs Shipped without the marker delay and the compensation Released and the wait grace"):
            orders.advance(2 * DAY)
        orders.deploy(ship, removed=["delay", "grace", "Released"])
        orders.retry()
        self.assertEqual([None], results(orders, "Shipped"))

    def test_dry_run_may_take_another_path(self) -> None:
        def original(p: Process) -> None:
            p.wait("PaymentReceived")

        def inserted(p: Process) -> None:
            if p.do("Checked", lambda step: True):
                p.do("Flagged", lambda step: None)
            original(p)

        orders = new_test(original)
        orders.append(about("OrderPlaced"))
        orders.deploy(inserted)
        orders.append(about("PaymentReceived"))
        self.assertEqual([None], results(orders, "Flagged"))
        self.assertEqual([{}], results(orders, "fulfil.Ended"))

    def test_marker_in_two_places_switches_between_iterations(self) -> None:
        def original(p: Process) -> None:
            p.do("Charged", lambda step: "before")
            p.sleep(DAY)

        def moved(p: Process) -> None:
            for _ in range(2):
                if not p.from_now_on("later"):
                    p.do("Charged", lambda step: "before")
                p.sleep(DAY)
                if p.from_now_on("later"):
                    p.do("Charged", lambda step: "after")

        orders = new_test(original)
        orders.append(about("OrderPlaced"))
        orders.deploy(moved)
        orders.advance(3 * DAY)
        self.assertEqual(["before", "after"], results(orders, "Charged"))

    def test_marker_with_iteration_agrees_in_a_helper(self) -> None:
        def original(p: Process) -> None:
            p.do("Charged", lambda step: "before")
            p.sleep(DAY)

        def is_later(p: Process, day: int) -> bool:
            return p.from_now_on("later", iteration=day)

        def moved(p: Process) -> None:
            for day in range(2):
                if not is_later(p, day):
                    p.do("Charged", lambda step: "before")
                p.sleep(DAY)
                if is_later(p, day):
                    p.do("Charged", lambda step: "after")

        orders = new_test(original)
        orders.append(about("OrderPlaced"))
        orders.deploy(moved)
        orders.advance(3 * DAY)
        self.assertEqual(["before", "after"], results(orders, "Charged"))

    def test_forgotten_marker_takes_the_recorded_branch(self) -> None:
        def version(bonus: Callable[[Process], bool]) -> Callable[[Process], None]:
            def function(p: Process) -> None:
                p.do("BonusPaid" if bonus(p) else "Thanked", lambda step: None)
                p.sleep(DAY)

            return function

        orders = ProcessTest("fulfil", version(lambda p: True), key="order", begins="OrderPlaced", strict=True)
        orders.append(about("OrderPlaced"))
        orders.deploy(version(lambda p: p.from_now_on("bonus")))
        orders.advance(2 * DAY)
        self.assertEqual([], results(orders, "Thanked"))
        self.assertEqual([{}], results(orders, "fulfil.Ended"))

    def test_a_deploy_adds_a_step_to_a_loop(self) -> None:
        def version(bonus: Callable[[Process], bool]) -> Callable[[Process], None]:
            def function(p: Process) -> None:
                for month in range(5):
                    p.do("Charged", lambda step: month)
                    if bonus(p):
                        p.do("BonusPaid", lambda step: month)
                    p.sleep(30 * DAY)

            return function

        orders = new_test(version(lambda p: False))
        orders.append(about("OrderPlaced"))
        orders.advance(75 * DAY)
        orders.deploy(version(lambda p: True))
        with self.assertRaisesRegex(Park, "BonusPaid for rounds of a loop that are past"):
            orders.advance(15 * DAY)
        orders.deploy(version(lambda p: p.from_now_on("bonus")))
        orders.retry()
        self.assertEqual([0, 1, 2, 3], results(orders, "Charged"))
        orders.advance(90 * DAY)
        self.assertEqual([3, 4], results(orders, "BonusPaid"))
        self.assertEqual([{}], results(orders, "fulfil.Ended"))

    def test_half_a_year_of_80_subscriptions(self) -> None:
        charges: dict[str, datetime] = {}
        runs = 0

        def subscription(p: Process) -> None:
            nonlocal runs
            runs += 1
            due = p.now()
            while not p.wait_until(due := due + 30 * DAY, "Cancelled"):
                p.do("Charged", lambda step: charges.update({step.key: test.now()}))

        before = time.process_time()  # a busy machine doesn't add to it
        test = ProcessTest("plan", subscription, key="customer", begins="Subscribed", hears="Cancelled")
        start = test.now()
        test.append(*(Event("Subscribed", tags=[f"customer:{n}"]) for n in range(80)))
        test.advance(182 * DAY)
        self.assertEqual([30 * month for month in range(1, 7) for _ in range(80)], [(at - start) / DAY for at in charges.values()])
        self.assertLessEqual(runs, 80 * (1 + 6 * 3))  # each month it wakes, and crashes twice
        self.assertLess(time.process_time() - before, 5)

    def test_a_cancelled_process_is_undone(self) -> None:
        bank = Bank()
        orders = new_test(bank.fulfil)
        orders.append(about("OrderPlaced"))
        orders.append(Event("fulfil.Woken", {"cancel": "the customer has called"}, stream="fulfil", tags=["order:7"]))
        self.assertEqual(["charge", "refund charge!", "release"], list(bank.done.values()))
        self.assertEqual([{"failure": "the customer has called"}], results(orders, "fulfil.Ended"))

    def test_finally_runs_and_catching_changes_nothing(self) -> None:
        def raises(p: Process) -> None:
            raise Failure("caught")

        reactions: dict[str, Callable[[Process], object]] = {
            "returns": lambda p: None, "fails": raises, "breaks": lambda p: 1 / 0, "does a step": lambda p: p.do("Dropped", lambda step: None),
            "names a step": lambda p: p.on_failure("Dropped", lambda step: None), "restarts": lambda p: p.restart(0),
        }
        connections: list[None] = []

        def function(p: Process) -> None:
            connections.append(None)
            try:
                p.wait("PaymentReceived")
            except BaseException:
                react(p)
            finally:
                connections.pop()

        for name, react in reactions.items():
            with self.subTest(name):
                orders = new_test(function)
                orders.append(about("OrderPlaced"))
                self.assertEqual("Begun Waiting", story(orders.read("fulfil-7")))
                orders.append(Event("fulfil.Woken", {"cancel": "too late"}, stream="fulfil", tags=["order:7"]))
                self.assertEqual("Begun Waiting Ended", story(orders.read("fulfil-7")))
                self.assertEqual([{"failure": "too late"}], results(orders, "fulfil.Ended"))
                self.assertEqual([], connections)

    def test_two_tasks_park_before_a_step_is_done(self) -> None:
        done: list[str] = []

        async def function(p: AsyncProcess) -> None:
            async def task(type: str) -> None:
                async def do(step: Step) -> None:
                    done.append(type)

                await p.do(type, do)

            await asyncio.gather(task("A"), task("B"), return_exceptions=True)

        with self.assertRaisesRegex(Park, "reached B before A had completed"):
            new_test(function).append(about("OrderPlaced"))
        self.assertEqual([], done)

    def test_a_second_thread_parks(self) -> None:
        def function(p: Process) -> None:
            with ThreadPoolExecutor(1) as pool:
                p.do("A", lambda step: str(pool.submit(lambda: p.do("B", lambda step: 1)).exception()))

        with self.assertRaisesRegex(Park, "reached B before A had completed"):
            new_test(function).append(about("OrderPlaced"))


class Program(unittest.TestCase):
    """The program that ProcessTest starts."""

    def test_it_is_found_in_the_path(self) -> None:
        with tempfile.TemporaryDirectory() as folder, mock.patch.dict(os.environ, PATH=folder):
            program = os.path.abspath(os.environ.pop("CAIRN_BIN"))
            with self.assertRaisesRegex(RuntimeError, "needs the cairn binary, but can't start 'cairn': .* PATH, or set CAIRN_BIN"):
                new_test(undo)
            os.symlink(program, Path(folder) / "cairn")
            new_test(lambda p: None).append(about("OrderPlaced"))

    def test_it_is_too_old(self) -> None:
        with mock.patch.dict(os.environ, CAIRN_BIN="false"), self.assertRaisesRegex(RuntimeError, "did not respond. If that binary is older"):
            new_test(undo)

    def test_it_ends_with_its_test(self) -> None:
        orders = new_test(undo)
        child = orders._rules._child
        with self.assertRaises(Park):
            orders.append(about("OrderPlaced"))
        self.assertIsNone(child.poll())
        del orders
        gc.collect()
        self.assertIsNotNone(child.returncode)

    def test_it_ends_at_exit_without_a_warning(self) -> None:
        program = ("from cairn_events import ProcessTest\n"
                   "for _ in range(2): test = ProcessTest('fulfil', print, key='order', begins='OrderPlaced')")
        ran = subprocess.run([sys.executable, "-X", "dev", "-c", program], capture_output=True, text=True, cwd=Path(__file__).parents[1], timeout=60)
        self.assertEqual((0, ""), (ran.returncode, ran.stderr))


def results(test: ProcessTest, type: str) -> list[Any]:
    return [event.data for event in test.read("fulfil-7") if event.type == type]


def waits_for_text(p: Any) -> None:
    try:
        p.wait("PaymentReceived", within="soon")
    except TypeError:
        p.do("Dropped", blocked)


def undo(p: Process) -> None:
    p.on_failure("Refunded", Bank("refund").ask("refund"))
    p.on_failure("Released", blocked)
    raise Failure("not paid")


def blocked(step: Step) -> None:
    raise Failure("blocked")


class Workers(unittest.TestCase):
    proxy: Proxy

    @classmethod
    def setUpClass(cls) -> None:
        cls.proxy = Proxy()
        cls.addClassCleanup(cls.proxy.close)

    def test_a_worker_needs_few_rights(self) -> None:
        options = self.proxy.begin({"secure": True})
        with tempfile.NamedTemporaryFile("w") as authority:
            authority.write(options["ca"])
            authority.flush()
            options["ca"] = authority.name
            with Cairn(**options) as admin:
                rights = {"name": "fulfil", "work": ["fulfil"], "read": ["fulfil-*"], "append": ["fulfil-*"]}
                options["token"] = admin.request("POST", "/v1/tokens", rights)["token"]
                with Cairn(**options) as client:
                    with self.assertRaisesRegex(Forbidden, "An admin must run:\ncairn workflow define fulfil --key order "
                                                           "--begins OrderPlaced --hears PaymentReceived$"):
                        self.work(client, lambda p: None)
                    admin.define_group("fulfil", {"match": {"types": ["OrderPlaced", "PaymentReceived", "fulfil.Woken"]}, "key": "tag:order"})
                    admin.append("order-7", about("OrderPlaced"))
                    self.work(client, lambda p: p.wait("PaymentReceived", within=timedelta(0)))
                self.assertEqual("Begun Waited Ended", story([*admin.read("fulfil-7")]))

    def work(self, client: Cairn, function: Callable[[Process], Any]) -> None:
        """Work until a function has ended."""
        stop = threading.Event()

        def run(p: Process) -> None:
            try:
                function(p)
            finally:
                stop.set()

        client.process("fulfil", run, key="order", begins="OrderPlaced", hears="PaymentReceived", stop=stop)

    def test_a_worker_begins_no_step_when_it_has_to_stop(self) -> None:
        steps: list[str] = []

        def ask(step: Step) -> None:
            steps.append(step.key)
            stop.set()

        def function(p: Process) -> None:
            p.do("A", ask)
            p.do("B", ask)

        with Cairn(**self.proxy.begin()) as client:
            client.define_group("fulfil", {"match": {"types": ["OrderPlaced", "fulfil.Woken"]}, "key": "tag:order", "start": "beginning"})
            client.append("order-7", about("OrderPlaced"))
            for expected in ("Begun A", "Begun A B Ended"):
                stop = threading.Event()
                client.process("fulfil", function, key="order", begins="OrderPlaced", stop=stop)
                self.assertEqual(expected, story([*client.read("fulfil-7")]))
        self.assertEqual(2, len(steps))

    def test_a_worker_that_has_lost_its_lease_leaves_the_process(self) -> None:
        stop, lost = threading.Event(), threading.Event()
        steps: list[str] = []

        def function(p: Process) -> None:
            p.do("A", lose)
            p.do("B", lambda step: steps.append("B"))
            stop.set()

        def lose(step: Step) -> None:
            steps.append("A")
            if len(steps) > 1:
                return
            self.proxy.ask("/do", {"faults": [{"on": "settle", "do": "refuse", "code": "forbidden", "status": 403}]})
            [taken] = ask("lease", {"worker": "another", "wait": "30s"})["deliveries"]
            self.proxy.ask("/do", {"faults": []})
            lost.wait(30)
            ask("settle", {"worker": "another", "results": [{"position": taken["event"]["position"], "fence": taken["fence"], "result": "retry", "in": "0s"}]})

        def ask(what: str, body: Any) -> Any:
            return self.proxy.ask("/do", {"request": {"method": "POST", "path": "/v1/groups/fulfil/" + what, "body": body}})

        class Warnings(logging.Handler):
            def emit(self, record: logging.LogRecord) -> None:
                if "another worker may have received" in record.msg:
                    lost.set()

        logger, warnings = logging.getLogger("cairn_events"), Warnings()
        logger.addHandler(warnings)
        self.addCleanup(logger.removeHandler, warnings)
        with Cairn(**self.proxy.begin()) as client:
            client.define_group("fulfil", {"match": {"types": ["OrderPlaced", "fulfil.Woken"]}, "key": "tag:order", "start": "beginning",
                                           "lease": "1s"})
            client.append("order-7", about("OrderPlaced"))
            client.process("fulfil", function, key="order", begins="OrderPlaced", stop=stop)
        self.assertTrue(lost.is_set())
        self.assertEqual(["A", "A", "B"], steps)

    @unittest.skipIf(sys.version_info < (3, 11), "TaskGroup is new in Python 3.11")
    def test_a_wait_in_a_task_group(self) -> None:
        async def blocked(step: Step) -> None:
            raise Failure("blocked")

        async def function(p: AsyncProcess) -> None:
            async with getattr(asyncio, "TaskGroup")() as group:
                group.create_task(p.wait("PaymentReceived"))
            async with getattr(asyncio, "TaskGroup")() as group:
                group.create_task(p.do("Charged", blocked))

        async def main() -> None:
            stop = asyncio.Event()
            async with AsyncCairn(**self.proxy.begin()) as client:
                await client.define_group("fulfil", {"match": {"types": ["OrderPlaced", "PaymentReceived", "fulfil.Woken"]},
                                                     "key": "tag:order", "start": "beginning"})
                await client.append("order-7", about("OrderPlaced"))
                worker = asyncio.create_task(client.process("fulfil", function, key="order", begins="OrderPlaced", hears="PaymentReceived", stop=stop))
                async with contextlib.aclosing(client.follow("fulfil-7")) as events:
                    async for event in events:
                        if event.type == "fulfil.Waiting":
                            await client.append("order-7", about("PaymentReceived"))
                        elif event.type == "fulfil.Ended":
                            break
                stop.set()
                await worker
                self.assertEqual({"failure": "blocked"}, event.data)
                self.assertEqual("Begun Waiting Waited Failed Ended", story([event async for event in client.read("fulfil-7")]))

        with self.assertNoLogs("cairn_events"):
            asyncio.run(asyncio.wait_for(main(), 60))

    def test_a_trace_goes_on_in_the_events_of_a_process(self) -> None:
        trace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
        with Cairn(**self.proxy.begin()) as client, mock.patch.dict(sys.modules, telemetry.modules()):
            client.define_group("fulfil", {"match": {"types": ["OrderPlaced", "fulfil.Woken"]}, "key": "tag:order", "start": "beginning"})
            client.append("order-7", Event("OrderPlaced", tags=["order:7"], traceparent=trace))
            self.work(client, lambda p: p.do("Reserved", lambda step: step.also.append(Event("ItemTaken", stream="stock"))))
            self.assertEqual([trace] * 4, [event.traceparent for event in [*client.read("fulfil-7"), *client.read("stock")]])

    def test_a_result_that_no_node_reads_is_not_forgotten(self) -> None:
        with Cairn(**self.proxy.begin()) as client:
            client.define_group("fulfil", {"match": {"types": ["OrderPlaced", "fulfil.Woken"]}, "key": "tag:order", "start": "beginning"})
            client.append("order-7", about("OrderPlaced"))
            self.work(client, lambda p: p.do("Charged", lambda step: {1: "a", "1": "b"}))  # JSON with the same name twice
            self.assertEqual("Begun Started", story([*client.read("fulfil-7")]))
            self.assertIn("Charged was done, and its result can't be stored", client.request("GET", "/v1/groups/fulfil/parked")["parked"][0]["reason"])

    def test_a_worker_adds_types_to_its_group(self) -> None:
        with Cairn(**self.proxy.begin()) as client:
            client.define_group("fulfil", {"match": {"types": ["A", "OrderPlaced"]}, "key": "tag:order", "start": "beginning", "attempts": 7})
            client.append("order-7", about("OrderPlaced"))
            self.work(client, lambda p: None)
            group = client.request("GET", "/v1/groups/fulfil")
            self.assertEqual({"A", "OrderPlaced", "PaymentReceived", "fulfil.Woken"}, set(group["match"]["types"]))
            self.assertEqual(7, group["attempts"])

    def test_a_group_has_the_match_and_the_key_of_its_processes(self) -> None:
        with Cairn(**self.proxy.begin()) as client:
            client.define_group("fulfil", {"match": {}, "key": "tag:order", "lease": "7s"})
            with self.assertRaisesRegex(ValueError, "\ncairn group put fulfil --key tag:order --type OrderPlaced --type fulfil.Woken "
                                                    "--type PaymentReceived --lease 7s --attempts 20 --on-failure hold$"):
                self.work(client, lambda p: None)
            client.request("DELETE", "/v1/groups/fulfil")
            client.define_group("fulfil", {"match": {}, "key": "tag:customer"})
            with self.assertRaisesRegex(ValueError, "the key tag:customer"):
                self.work(client, lambda p: None)


if __name__ == "__main__":
    unittest.main()
