"""A faulty OpenTelemetry setup must not stop the handling of events."""

import sys
import unittest
import unittest.mock

from cairn_events import Event
from cairn_events._trace import in_trace_of

from tests import telemetry

TRACED = Event("A", traceparent="00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01")


class Trace(unittest.TestCase):
    def assert_handler_runs(self, cause: str) -> None:
        with self.assertLogs("cairn_events", "WARNING") as logs, in_trace_of(TRACED):
            self.assertEqual({}, telemetry.current.get())
        self.assertIn(cause, logs.output[0])

    def test_a_handler_runs_if_the_propagators_cannot_be_imported(self) -> None:
        with unittest.mock.patch.dict(sys.modules, {**telemetry.modules(), "opentelemetry.propagate": None}):
            self.assert_handler_runs("opentelemetry.propagate")

    def test_a_handler_runs_if_a_propagator_fails(self) -> None:
        modules = telemetry.modules()
        broken = unittest.mock.patch.object(modules["opentelemetry.propagate"], "extract", side_effect=ValueError("cannot extract"))
        with unittest.mock.patch.dict(sys.modules, modules), broken:
            self.assert_handler_runs("cannot extract")

    def test_the_error_of_a_handler_is_raised(self) -> None:
        with unittest.mock.patch.dict(sys.modules, telemetry.modules()), self.assertRaises(KeyError), in_trace_of(TRACED):
            raise KeyError
        self.assertEqual({}, telemetry.current.get())
