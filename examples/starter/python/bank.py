"""The client, the commands and the list. The cluster enforces the rules in definitions/."""

import os
from typing import Any

from cairn_events import Cairn, Event

# The schema versions that this code reads and writes. The client rejects all other event types.
SCHEMAS = {"FundsDeposited": 1, "FundsWithdrawn": 1, "PayoutRequested": 1}


def connect(nodes: str | None = None) -> Cairn:
    """Return a client. Without nodes, it uses CAIRN_NODE, or else the cluster of `cairn dev`."""
    nodes = nodes or os.environ.get("CAIRN_NODE", "http://127.0.0.1:7010")
    return Cairn(nodes, schemas=SCHEMAS, pinned_types_only=True)


# In each command, the caller's request ID becomes the event's ID, so a retried request is stored only once.


def deposit(cairn: Cairn, account: str, request_id: str, data: object) -> None:
    cairn.append(f"account-{account}", Event("FundsDeposited", data, id=f"deposit-{request_id}"))


def withdraw(cairn: Cairn, account: str, request_id: str, data: object) -> None:
    """Raise GuardFailed if the balance is too low."""
    cairn.append(f"account-{account}", Event("FundsWithdrawn", data, id=f"withdrawal-{request_id}"))


def request_payout(cairn: Cairn, account: str, request_id: str, data: object) -> None:
    """Start a payout workflow, which the tag identifies."""
    tags = [f"payout:{account}_{request_id}"]
    cairn.append(f"account-{account}", Event("PayoutRequested", data, id=f"payout-{request_id}", tags=tags))


def largest_accounts(cairn: Cairn) -> list[dict[str, Any]]:
    """Return the 20 accounts with the highest balances."""
    page = cairn.rows_page("account", index="by_balance", descending=True, limit=20)
    return [{"account": row["key"].removeprefix("account-"), "balance": row["state"]["balance"]} for row in page["rows"]]
