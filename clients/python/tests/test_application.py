"""Released definitions, a worker and erasures together, against a real node."""

import threading
import unittest
from pathlib import Path
from unittest import mock

from cairn_events import Event, Park, Process, ProcessStatus, Step
from cairn_events.errors import ConditionFailed, ErasureIncomplete, NotFound
from cairn_events.testing import start_cairn

from tests.proxy import need_cairn

DEFINITIONS = Path(__file__).parents[2] / "testdata/definitions"


class Application(unittest.TestCase):
    def setUp(self) -> None:
        need_cairn()

    def test_a_folder_that_cannot_be_applied(self) -> None:
        with self.assertRaisesRegex(RuntimeError, "no such file"), start_cairn("missing"):
            pass

    def test_a_parked_process_is_reported_and_erased(self) -> None:
        stop = threading.Event()

        def mail(_: Step) -> None:
            stop.set()
            raise Park("no address")

        def remind(p: Process) -> None:
            p.do("Drafted", lambda _: "hello")
            p.do("Mailed", mail)

        with start_cairn(DEFINITIONS) as cairn:
            position = cairn.append("visit-7", Event("Booked", {"mail": "ann"}, tags=["patient:7"]))["first_position"]
            with self.assertLogs("cairn_events") as logs:
                cairn.define_process("remind", key="patient", begins="Booked", hears="Moved")
                cairn.process("remind", remind, key="patient", begins="Booked", hears="Moved", stop=stop)
            self.assertEqual(1, sum("added Moved to" in line for line in logs.output))
            self.assertEqual(ProcessStatus(state="parked", reason="Mailed: no address", paused=False), cairn.process_status("remind", "patient:7"))
            self.assertEqual("remind", cairn.event_groups(position)["groups"][0]["group"])
            self.assertEqual("ann", cairn.event_changes(position)["changes"][0]["key"])
            self.assertIn("\n", cairn.receipt(position))
            cairn.retry_process("remind", "patient:7")
            self.assertEqual("running", cairn.process_status("remind", "patient:7")["state"])
            with self.assertRaisesRegex(ConditionFailed, "cannot be rerun, because it has not ended"):
                cairn.rerun_process("remind", "patient:7", undoes={"Discarded": "Drafted", "Logged": []}, repeat="Mailed")

            with self.assertRaisesRegex(ErasureIncomplete, r"unfinished \(1\)"):
                cairn.erase(projection="mail", row="ann", reason="r", wait=True)
            self.assertEqual(1, cairn.erase(stream="visit-7", reason="r", end_processes=True, wait=True)["ended"]["count"])
            self.assertRaises(NotFound, cairn.process_status, "remind", "patient:7")

            with self.assertLogs("cairn_events") as logs:
                cairn.define_process("remind", key="patient", begins="Moved", hears="Booked")
            self.assertIn("from Booked to Moved", logs.output[0])

    def test_erase_reports_data_written_back_and_a_retention_lock(self) -> None:
        with start_cairn(DEFINITIONS) as cairn:
            async def status(*_: object) -> object:
                cairn.append("visit-7", Event("Noted", "ann"))
                return {"nodes": [{"gone": True, "archive": {"earlier": [{"kept_until": "2040-01-01T00:00:00Z"}]}}]}

            cairn.append("visit-7", Event("Booked", {"mail": "ann"}))
            with mock.patch("cairn_events._erase.Erases.erasure", status), self.assertRaisesRegex(ErasureIncomplete, r"still have data \(1,.*until 2040"):
                cairn.erase(projection="mail", row="ann", whole_streams=True, reason="r", wait=True)
