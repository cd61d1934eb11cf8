"""What both callers in Python share. `go doc ./bench/caller` says what they read and print."""

import json
import random
import sys
import time
from dataclasses import dataclass, field
from typing import Any, NotRequired, TypedDict

EVENT_TYPE = "ItemAdded"
POOL_SIZE = 32
PAGE_WORK = "shop-page"
PAGE_INDEX = "by_region"
PAGE_ROWS = 20

Row = tuple[str, str, int, int]
"""The key, region, items and total of an order."""


class Order(TypedDict):
    postgres: str
    nodes: list[str]
    ca: str
    token: str
    session: NotRequired[bool]
    work: str
    callers: int
    apart: bool
    first: int
    streams: int
    events: int
    items: list[str]
    pages: NotRequired[list[list[dict[str, Any]]]]
    models: NotRequired[list[str]]
    warmup: float
    seconds: float


def row_of(key: str, state: dict[str, Any]) -> Row:
    return key, state["region"], state["items"], state["total"]


def check_page(got: list[Row], want: list[Row]) -> None:
    if got != want:
        raise ValueError(f"the page is {got} instead of {want}")


class GaveUp(Exception):
    """A decision has ended with a conflict."""


@dataclass
class Cart:
    """The state of a stream. The data of each event name their cart and their version."""

    number: int
    items: int = 0

    @property
    def stream(self) -> str:
        return f"cart-{self.number}"

    def add(self, version: int, data: dict[str, Any]) -> "Cart":
        """Check the next event, and count it."""
        self.items += 1
        if not (version == data["item"] == self.items and data["cart"] == self.number):
            raise ValueError(f"event {self.items} of {self.stream} has version {version} and the data {data}")
        return self


@dataclass
class Work:
    """An order, and what was measured of it. Any thread may use it."""

    order: Order
    items: list[dict[str, Any]]
    pages: list[list[Row]]
    begin: float = float("inf")
    end: float = float("inf")
    calls: list[tuple[float, float, bool]] = field(default_factory=list)
    """When each call began and ended, and whether it succeeded."""

    @staticmethod
    def read() -> "Work":
        order: Order = json.load(sys.stdin)
        pages = [[row_of(row["key"], row) for row in page] for page in order.get("pages", [])]
        return Work(order, [json.loads("{" + item) for item in order["items"]], pages)

    def options(self) -> dict[str, Any]:
        """Return the options of Cairn's client. Clients of earlier releases lack some, so those are passed only if needed."""
        options: dict[str, Any] = {"ca": self.order["ca"] or None}
        if self.order["token"]:
            options["token"] = self.order["token"]
        if self.order.get("session"):
            options.update(session_reads=True, fixed=True)
        return options

    def clients(self) -> tuple[int, int]:
        """Return how many clients there are, and how many connections to Postgres each has."""
        callers = self.order["callers"]
        return (callers, 1) if self.order["apart"] else (1, min(callers, POOL_SIZE))

    def pick(self) -> Cart:
        return Cart(self.order["first"] + random.randrange(self.order["streams"]))

    def pick_page(self) -> tuple[str, str, list[Row]]:
        """Return a read model, a region, and the rows that its page must have."""
        page = random.choice(self.pages)
        return random.choice(self.order["models"]), page[0][1], page

    def next(self, cart: Cart) -> dict[str, Any]:
        """Return the data of the next event."""
        return {"cart": cart.number, "item": cart.items + 1, **random.choice(self.items)}

    def check(self, cart: Cart) -> None:
        """Check that a call has seen all events."""
        aged = self.order["events"]
        if cart.items < aged or self.order["work"] == "load" and cart.items > aged:
            raise ValueError(f"{cart.stream} has {cart.items} events instead of {aged}")

    def start(self) -> None:
        """Begin to warm up."""
        self.begin = time.perf_counter() + self.order["warmup"]
        self.end = self.begin + self.order["seconds"]

    def words(self) -> list[tuple[float, str]]:
        """Return when to print what."""
        return [(self.begin, "begin"), (self.end, "end")]

    def result(self) -> str:
        calls = [(round((ended - sent) * 1e6), ended, done) for sent, ended, done in self.calls if ended >= self.begin]
        return json.dumps({
            "took": [took for took, ended, done in calls if done and ended < self.end],
            "longest": max((took for took, _, _ in calls), default=0),
            "gave_up": sum(not done for _, _, done in calls),
        })
