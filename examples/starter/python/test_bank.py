import threading
import unittest
from contextlib import ExitStack
from datetime import timedelta

from cairn_events import Event, ProcessTest
from cairn_events.errors import GuardFailed, SchemaViolation
from cairn_events.testing import start_node

import bank
import payout


class BankTest(unittest.TestCase):
    """Each test has a temporary node with the definitions folder."""

    def setUp(self) -> None:
        resources = ExitStack()
        self.addCleanup(resources.close)
        node = resources.enter_context(start_node("definitions"))
        self.cairn = resources.enter_context(bank.connect(node))
        bank.deposit(self.cairn, "ada", "1", {"amount": 100})

    def test_mistakes_are_not_stored(self) -> None:
        with self.assertRaisesRegex(GuardFailed, "insufficient funds"):
            bank.withdraw(self.cairn, "ada", "1", {"amount": 101})
        with self.assertRaises(SchemaViolation):
            bank.request_payout(self.cairn, "ada", "1", {"amount": 20, "due": "31.02.2027"})
        with self.assertRaisesRegex(ValueError, "not pinned"):
            self.cairn.append("account-ada", Event("FundsWithdrwan", {"amount": 101}))

    def test_list_counts_a_retried_deposit_once(self) -> None:
        bank.deposit(self.cairn, "ben", "1", {"amount": 300})
        bank.deposit(self.cairn, "ben", "1", {"amount": 300})
        self.assertEqual(bank.largest_accounts(self.cairn), [{"account": "ben", "balance": 300}, {"account": "ada", "balance": 100}])

    def test_worker_sends_a_due_payout(self) -> None:
        bank.request_payout(self.cairn, "ada", "1", {"amount": 20, "due": "2020-01-01T00:00:00Z"})
        stop = threading.Event()

        def await_payment() -> None:
            for event in self.cairn.follow("payout-ada_1"):
                if event.type == "PaymentSent":
                    break
            stop.set()

        threading.Thread(target=await_payment, daemon=True).start()
        timeout = threading.Timer(120, stop.set)
        timeout.start()
        self.addCleanup(timeout.cancel)
        payout.work(self.cairn, stop)
        self.assertIn("PaymentSent", [event.type for event in self.cairn.read("payout-ada_1")])
        self.assertEqual(bank.largest_accounts(self.cairn), [{"account": "ada", "balance": 80}])


class PayoutTest(unittest.TestCase):
    """These tests use a simulated clock, and no node."""

    def test_declined_payout_is_returned_when_due(self) -> None:
        payouts = ProcessTest("payout", payout.payout, key="payout", begins="PayoutRequested", strict=True)
        due = payouts.now() + timedelta(days=30)
        payouts.append(Event("PayoutRequested", {"amount": 5000, "due": due}, stream="account-ada", tags=["payout:ada_1"]))
        self.assertEqual(payouts.read("account-ada")[-1].type, "FundsWithdrawn")
        payouts.advance(timedelta(days=30))
        self.assertEqual(payouts.read("account-ada")[-1].type, "FundsDeposited")
