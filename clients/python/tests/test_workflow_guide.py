"""Runs the examples of docs/processes.md."""

import re
import unittest
from collections.abc import Callable
from pathlib import Path

from cairn_events import Event, Failure, Process, ProcessTest, Step

from tests.proxy import CASES, need_cairn


def ask(what: str, amount: int, _key: str) -> str:
    return f"{what} {amount}"


def fulfil(p: Process) -> None:
    def stock(change: str) -> Callable[[Step], None]:
        return lambda step: step.also.append(Event(change, stream="stock", tags=p.begun.tags))

    p.do("StockReserved", stock("ItemTaken"))
    p.on_failure("StockReleased", stock("ItemReturned"))

    amount = p.begun.data["total"] // 10
    deposit = p.do("DepositCharged", lambda step: ask("charge", amount, step.key))
    p.on_failure("DepositRefunded", lambda step: ask(f"refund {deposit}", amount, step.key))

    paid = p.named("payment").wait("PaymentReceived", "OrderCancelled", within="15m")
    if paid is None:
        raise Failure("not paid in time")
    if paid.type == "OrderCancelled":
        raise Failure("cancelled")
    p.do("OrderShipped", lambda step: ask("ship", 1, step.key))


def expire(p: Process) -> None:
    if p.named("payment").wait("HoldPaid", within="15m"):
        return
    p.decide(
        "HoldChecked", p.begun.stream, begin=bool,
        fold=lambda ended, event: ended or event.type in ("HoldPaid", "HoldExpired"),
        decide=lambda ended: [] if ended else [Event("HoldExpired")],
    )


class WorkflowGuide(unittest.TestCase):
    def test_page_shows_this_code(self) -> None:
        page = (CASES.parents[1] / "docs" / "processes.md").read_text()
        first, second = re.findall(r"```python\n(.*?)```", page, re.DOTALL)
        imports, first = first.split("\n\n\n", 1)
        for block in (first, second):
            self.assertIn(block, Path(__file__).read_text())
        names: dict[str, object] = {}
        exec(imports, names)  # noqa: S102 - the manual's code
        self.assertLessEqual({"Callable", "Event", "Failure", "Process", "Step"}, set(names))

    def test_outcomes(self) -> None:
        need_cairn()
        shop = ProcessTest("fulfil", fulfil, key="order", begins="OrderPlaced", hears=["PaymentReceived", "OrderCancelled"], strict=True)
        for order in (1, 2, 3):
            shop.append(Event("OrderPlaced", {"total": 90}, tags=[f"order:{order}"]))
        shop.append(Event("PaymentReceived", tags=["order:1"]), Event("OrderCancelled", tags=["order:2"]))
        shop.advance("15m")
        for order, last in ((1, "ship 1"), (2, "refund charge 9 9"), (3, "refund charge 9 9")):
            self.assertEqual(["charge 9", last], [event.data for event in shop.read(f"fulfil-{order}") if isinstance(event.data, str)])
        self.assertEqual(["ItemTaken"] * 3 + ["ItemReturned"] * 2, [event.type for event in shop.read("stock")])

    def test_only_an_unpaid_hold_expires(self) -> None:
        need_cairn()
        holds = ProcessTest("expire", expire, key="hold", begins="HoldPlaced", hears=["HoldPaid"], strict=True)
        for hold in (1, 2, 3):
            holds.append(Event("HoldPlaced", stream=f"hold-{hold}", tags=[f"hold:{hold}"]))
        holds.append(Event("HoldPaid", stream="hold-1", tags=["hold:1"]))
        holds.append(Event("HoldPaid", stream="hold-2"))  # without the tag, only the deciding step sees this payment
        holds.advance("15m")
        self.assertEqual(["HoldPaid", "HoldPaid", "HoldExpired"], [holds.read(f"hold-{hold}")[-1].type for hold in (1, 2, 3)])
