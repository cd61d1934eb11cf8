"""Recorded decisions, against a real node."""

import pickle
import unittest
import warnings
from typing import Any

from cairn_events import Cairn, Event, NewTimer
from cairn_events.testing import start_node

from tests.proxy import CASES, need_cairn


def count_on(row: dict[str, int]) -> Event:
    return Event("Noted", {"n": row["n"] + 1})


class Recorded(unittest.TestCase):
    def test_decisions(self) -> None:
        need_cairn()
        page = (CASES.parents[1] / "docs/agents.md").read_text()
        example = page[page.index("def claim("):].partition("```")[0]
        with start_node() as url, Cairn(url, token="", record_decisions=True) as cairn, Cairn(url, token="") as plain:
            for tenant in ("acme", "other"):
                cairn.append(f"{tenant}.budget", Event("BudgetFunded", {"amount": 40}))
            names: dict[str, Any] = {"cairn": cairn, "Event": Event}
            for _ in range(2):
                exec(example, names)  # noqa: S102 - the manual's code
            self.assertEqual("TaskDeclined", names["made"].events[0].type)
            why = cairn.request("GET", f"/v1/events/{names['made'].position}/decision")
            self.assertEqual(["acme.task-7", "acme.budget"], [event["stream"] for event in why["events"]])

            noted = Event("Noted", {"n": 1}, id="once", meta={"model": "m"})
            for client in (cairn, cairn, plain):
                client.decide("note-1", begin=int, fold=lambda n, _: n + 1, decide=lambda _: noted)
            self.assertEqual({"model": "m"}, noted.meta)
            cairn.define_projection("note", {"match": {"category": "note"}})
            for client in (cairn, plain):
                client.decide(row=("note", "note-1"), decide=count_on)
            want = [{"model": "m", "decided_on": {"streams": ["note-1"]}}, {"decided_on": {"row": {"projection": "note", "key": "note-1"}}}, None]
            self.assertEqual(want, [event.meta for event in cairn.read("note-1")])

    def test_recipe_for_agents(self) -> None:
        need_cairn()
        page = (CASES.parents[1] / "docs/decisions.md").read_text()
        example = page[page.index("from cairn_events import Aggregate, Event"):].partition("```")[0]
        with start_node() as url, Cairn(url, token="") as cairn:
            cairn.append("acme.ticket-7", Event("RefundRequested"))
            before, marker, after = example.partition("while True:")
            names: dict[str, Any] = {"cairn": cairn}
            exec(before, names)  # noqa: S102 - the manual's code
            cairn.append("acme.ticket-7", Event("RequestWithdrawn"))
            exec(marker + after, names)  # noqa: S102
            *_, closed = cairn.read("acme.ticket-7")
            self.assertEqual(("TicketClosed", 3), (closed.type, closed.version))
            why = cairn.request("GET", f"/v1/events/{closed.position}/decision")
            self.assertEqual([event.position for event in reversed(names["seen"])], [event["position"] for event in why["events"]])

            ticket = names["ticket"]
            self.assertEqual((ticket.state, ticket.position), ticket)
            self.assertEqual(ticket.read, pickle.loads(pickle.dumps(ticket)).read)
            lost: Any = None
            with self.assertRaisesRegex(ValueError, "is not a read"):
                cairn.append("acme.ticket-7", Event("RefundApproved"), decided_on=lost)

    def test_recipe_after_new_schema_and_repeated_job(self) -> None:
        need_cairn()
        page = (CASES.parents[1] / "docs/decisions.md").read_text()
        example = page[page.index("from cairn_events import Aggregate, Event"):].partition("```")[0]
        with start_node() as url, Cairn(url, token="") as cairn:
            cairn.register_schema("RefundRequested", 1, {"schema": {}})
            cairn.append("acme.ticket-7", Event("RefundRequested", {"amount": 5}))
            before, marker, after = example.partition("while True:")
            names: dict[str, Any] = {"cairn": cairn}
            exec(before, names)  # noqa: S102 - the manual's code
            cents = {"schema": {}, "upcast": "{'amount': data.amount * 100}", "examples": [{"old": {"amount": 1}, "new": {"amount": 100}}]}
            cairn.register_schema("RefundRequested", 2, cents)
            exec(marker + after, names)  # noqa: S102
            self.assertEqual([{"amount": 500}], [event.data for event in names["seen"]])

            names["ask_model"] = lambda _: Event("RefundDeclined")
            exec(marker + after, names)  # noqa: S102
            self.assertEqual(["RefundRequested", "RefundApproved"], [event.type for event in cairn.read("acme.ticket-7")])

    def test_warns_of_ambiguous_timeouts(self) -> None:
        need_cairn()
        expiry = NewTimer("1h", Event("Expired", stream="hold-1"), no_later_events=True)
        restocking = NewTimer("1h", [Event("Expired", stream="hold-1"), Event("Returned", stream="stock-1")], no_later_events=True)
        with start_node() as url, Cairn(url, token="") as cairn, warnings.catch_warnings():
            warnings.simplefilter("error", UserWarning)
            cairn.append("hold-1", Event("Held"), timers=[expiry])
            for stream, timer in (("hold-1", restocking), ("order-1", expiry)):
                with self.assertWarnsRegex(UserWarning, "no_later_events watches"):
                    cairn.append(stream, Event("Noted"), timers=[timer])

    def test_replaces_only_records(self) -> None:
        need_cairn()
        with start_node() as url, Cairn(url, token="", record_decisions=True) as cairn:
            def decide(value: object) -> None:
                noted = Event("Noted", {}, meta={"decided_on": value})
                cairn.decide("note-1", begin=int, fold=lambda n, _: n + 1, decide=lambda _: noted)

            for own in ("2026-03-01", None, {"row": 7}, {"streams": [1]}, {"streams": ["b"], "by": "ann"}):
                with self.assertRaisesRegex(ValueError, "decided_on"):
                    decide(own)
            decide({"streams": ["b"], "query": {}})
            self.assertEqual([{"decided_on": {"streams": ["note-1"]}}], [event.meta for event in cairn.read("note-1")])
