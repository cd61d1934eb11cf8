"""The management methods, against a real node."""

import threading
import unittest
from contextlib import ExitStack

from cairn_events import AsyncCairn, Cairn, Delivery, Event, Park
from cairn_events.errors import BadDefinition, ConditionFailed, NotFound, NotLive
from cairn_events.testing import start_cairn

from tests.proxy import need_cairn


class Endpoints(unittest.TestCase):
    cairn: Cairn

    @classmethod
    def setUpClass(cls) -> None:
        need_cairn()
        stack = ExitStack()
        cls.addClassCleanup(stack.close)
        cls.cairn = stack.enter_context(start_cairn())
        for start in (0, 501):
            cls.cairn.append(None, [Event("Opened", {"n": n}, stream=f"slot-{1000 + n}", id="e") for n in range(start, start + 501)])

    def test_both_clients_have_the_same_methods(self) -> None:
        self.assertEqual([name for name in dir(AsyncCairn) if name[0] != "_"], [name for name in dir(Cairn) if name[0] != "_"])

    def test_lookups(self) -> None:
        cairn = self.cairn
        event = cairn.event_at("slot-1001", 1)
        self.assertEqual([event, event], [cairn.event(event.position), cairn.event_by_id("slot-1001", "e")])
        self.assertEqual([event], list(cairn.read("slot-1001", local=True, min_position=event.position)))
        self.assertEqual([1, 0], [cairn.head("slot-1001"), cairn.head("slot-0")])
        self.assertEqual(1002, len(list(cairn.streams(prefix="slot"))))
        self.assertEqual([1002], [name["events"] for name in cairn.names("type", prefix="Open")])
        self.assertEqual(1002, cairn.count(type="Opened")["events"])
        self.assertFalse(cairn.who_am_i()["required"])

    def test_projections_and_rows(self) -> None:
        cairn, definition = self.cairn, {"match": {"category": "slot"}}
        self.assertEqual(1, len(cairn.try_projection(definition, limit=1)["rows"]))
        self.assertRaises(BadDefinition, cairn.define_projection, "slots", {"key": "("})
        generation = cairn.define_projection("slots", definition)["generation"]
        self.assertIn(("slots", "live"), [(one["name"], one["state"]) for one in cairn.projections()])
        self.assertRaises(NotLive, cairn.wait_live, "slots", generation - 1)

        page = cairn.rows_page("slots", where="state.n > 4", limit=2)
        self.assertEqual("slot-1007", cairn.rows_page("slots", after=page["next"])["rows"][0]["key"])
        self.assertEqual(1001, len(list(cairn.rows("slots", limit=1001))))
        with self.assertWarnsRegex(UserWarning, "where failed"):
            self.assertEqual([], list(cairn.rows("slots", where="state.n > 4 && state.m > 4")))
        self.assertRaisesRegex(Exception, "where failed for every row", list, cairn.rows("slots", where="state.m > 4"))
        self.assertEqual(1, len(cairn.row("slots", "slot-1000", origins=True)["origins"]["events"]))
        cairn.append("slot-1000", [Event("Changed", {})] * 150)
        self.assertEqual(151, len(list(cairn.row_history("slots", "slot-1000"))))

        self.assertRaises(ValueError, next, cairn.follow_rows("slots", checkpoint=cairn.position()))
        with Cairn(cairn.cluster()["members"][0]["http"], attempt_timeout=0.5, retry_for=0) as impatient:
            impatient.request("GET", f"/v1/projections/slots/changes?after={cairn.position()}&wait=600ms")
        cairn.delete_projection("slots")
        self.assertRaises(NotFound, cairn.projection, "slots")

    def test_schemas(self) -> None:
        cairn, first = self.cairn, {"schema": {"type": "object"}}
        cairn.try_schema("Paid", 1, first)
        self.assertTrue(cairn.register_schema("Paid", 1, first)["created"])
        cairn.append("bill-1", Event("Paid", {"euros": 1}))
        cairn.define_projection("bills", {"match": {"types": ["Paid"]}})
        cairn.register_schema("Paid", 2, {**first, "upcast": "{'cents': data.euros * 100}", "examples": [{"old": {"euros": 1}, "new": {"cents": 100}}]})
        self.assertEqual({"cents": 100}, cairn.row("bills", "bill-1")["state"])
        self.assertEqual(first, cairn.schema("Paid", 1))

    def test_deletion_expiry_and_erasure(self) -> None:
        cairn = self.cairn
        cairn.append("patient-1", Event("Registered", "Ada", tags=["patient:1"]))
        self.assertEqual(1, cairn.plan_deletion("patient-1")["events"])
        self.assertRaises(ConditionFailed, cairn.delete, "patient-1", version=2)
        self.assertEqual(0, cairn.plan_expiry("patient", "30d")["streams"])
        self.assertEqual([], cairn.expiry()["rules"])
        self.assertEqual(1, cairn.plan_erasure(tag=["patient:1", "patient:2"])["events"])
        self.assertEqual([], cairn.erasures())
        self.assertTrue(cairn.erase(tag="patient:1", reason="request 17", wait=True)["gone"])

    def test_groups_and_parked_events(self) -> None:
        cairn, stop = self.cairn, threading.Event()

        def park(event: Delivery) -> None:
            if event.stream == "mail-2":
                stop.set()
            raise Park("no address")

        cairn.define_group("mailer", {"match": {"category": "mail"}})
        first = cairn.append(None, [Event("Queued", stream=stream) for stream in ("mail-1", "mail-2")])["first_position"]
        cairn.work("mailer", park, stop=stop)
        self.assertEqual(0, cairn.drop_parked("mailer", []))
        self.assertEqual(2, len(list(cairn.parked("mailer"))))
        self.assertEqual(1, cairn.drop_parked("mailer", [first]))
        self.assertEqual(1, cairn.retry_parked("mailer", "all"))
        self.assertEqual(1, cairn.group("mailer")["waiting"])
        self.assertEqual([], list(cairn.delayed("mailer")))
        self.assertTrue(cairn.pause_group("mailer").get("paused"))
        self.assertFalse(cairn.resume_group("mailer").get("paused"))
        self.assertEqual(2, cairn.seek_group("mailer", position=0)["waiting"])
        cairn.delete_group("mailer")
        self.assertEqual([], list(cairn.groups()))
        cairn.define_process("remind", key="visit", begins="Booked")
        self.assertEqual([], cairn.process_cancellations("remind"))
