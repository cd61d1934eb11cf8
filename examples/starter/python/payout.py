"""A durable workflow. After a crash or a sleep, any worker replays the function and skips the completed steps."""

import threading

from cairn_events import Cairn, Event, Failure, Process


def payout(p: Process) -> None:
    """Reserve an amount, and send it when it is due. If that fails, return it to the account."""
    if p.begun.erased:
        raise Failure("the request was erased")
    account, amount = p.begun.stream, p.begun.data["amount"]
    withdrawal = Event("FundsWithdrawn", {"amount": amount}, stream=account)
    refund = Event("FundsDeposited", {"amount": amount}, stream=account)

    p.do("AmountReserved", lambda step: step.also.append(withdrawal))  # fails if the guard rejects the withdrawal
    p.on_failure("AmountReturned", lambda step: step.also.append(refund))
    p.named("due").sleep(p.begun.data["due"])
    p.do("PaymentSent", lambda step: send_payment(account, amount, step.key))


def send_payment(account: str, amount: int, key: str) -> None:
    """Stand in for a payment provider. A step can run twice, so give a real provider the idempotency key."""
    if amount > 1000:
        raise Failure("the provider declined the payment")
    print(f"paid {amount} from {account} with the key {key}", flush=True)


def work(cairn: Cairn, stop: threading.Event | None = None) -> None:
    """Run payouts until stop is set. The arguments match definitions/processes/payout.yaml."""
    cairn.process("payout", payout, key="payout", begins="PayoutRequested", strict=True, parallel=8, stop=stop)
