"""Code of the manual and examples/readmodel/README.md that needs a program around it."""

import sqlite3
import unittest

from cairn_events import Cairn, Event, reaction_id
from cairn_events.errors import Erased
from tests.proxy import CASES, Proxy


def forget(names: sqlite3.Connection, event: Event) -> None:
    match event:
        case Event("payloads-erased", {"positions": positions}, stream="$erasures"):
            names.executemany("DELETE FROM names WHERE position = ?", [[position] for position in positions])


def reverse(cairn: Cairn, event: Event) -> None:
    cancelled = Event("OrderCancelled", id=reaction_id(event, "reverse"), compensates=event.id)
    cairn.append(event.stream, cancelled)


class Patterns(unittest.TestCase):
    def setUp(self) -> None:
        proxy = Proxy()
        self.addCleanup(proxy.close)
        self.cairn = Cairn(proxy.begin()["nodes"])
        self.addCleanup(self.cairn.close)

    def test_forget(self) -> None:
        names = sqlite3.connect(":memory:")
        self.addCleanup(names.close)
        names.execute("CREATE TABLE names (position INTEGER, name TEXT)")
        for name in ("Ann", "Ben"):
            self.cairn.append("people", Event("Named", {"name": name}, tags=[f"person:{name}"]))
        for event in self.cairn.follow():
            if event.type == "Named":
                names.execute("INSERT INTO names VALUES (?, ?)", [event.position, event.data["name"]])
                if event.data["name"] == "Ben":
                    self.cairn.request("POST", "/v1/erasures", {"tag": "person:Ann", "reason": "asked for"})
            forget(names, event)
            if event.stream == "$erasures":
                break
        self.assertEqual([("Ben",)], names.execute("SELECT name FROM names").fetchall())

    def test_a_decision_fails_on_erased_data(self) -> None:
        page = (CASES.parents[1] / "docs/decisions.md").read_text()
        example = page[page.index("def fold("):].partition("```")[0]
        self.cairn.append("account-7", [Event("FundsDeposited", {"amount": 100}), Event("FundsWithdrawn", {"amount": 100}, tags=["gone"])])
        self.cairn.request("POST", "/v1/erasures", {"tag": "gone", "reason": "asked for"})
        with self.assertRaisesRegex(Erased, "event 2 of account-7") as raised:
            exec(example, {"cairn": self.cairn, "Event": Event})
        self.assertEqual(("account-7", 2, 3), (raised.exception.stream, raised.exception.version, raised.exception.position))
        # Without the option, fold decides. Nothing was appended.
        seen = self.cairn.decide("account-7", begin="", fold=lambda state, event: f"{state} {event.erased}", decide=lambda state: [])
        self.assertEqual(" False True", seen.state)

    def test_reverse(self) -> None:
        self.cairn.append("order-7", Event("OrderPlaced"))
        placed = next(iter(self.cairn.read("order-7")))
        for _ in range(2):
            reverse(self.cairn, placed)
        self.assertEqual([("OrderPlaced", ""), ("OrderCancelled", placed.id)],
                         [(event.type, event.compensates) for event in self.cairn.read("order-7")])


if __name__ == "__main__":
    unittest.main()
