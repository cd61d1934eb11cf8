"""Traces go through the log, by OpenTelemetry if the program uses it."""

from __future__ import annotations

import contextlib
import functools
import importlib
import logging
import re
import sys
from collections.abc import Generator
from typing import Any

from ._event import Event

TRACEPARENT = re.compile(r"00-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}")
_TRACESTATE = re.compile(r"[\t -~]{1,512}")


def _telemetry() -> tuple[Any, Any] | None:
    """Return two modules of OpenTelemetry's API, if the program has imported it."""
    if "opentelemetry.context" not in sys.modules:
        return None
    return importlib.import_module("opentelemetry.context"), importlib.import_module("opentelemetry.propagate")


def current_trace() -> dict[str, str]:
    """Return the active trace context as members of an event. Tracing must not make an append fail, so invalid values are omitted."""
    carrier: dict[str, str] = {}
    try:
        if found := _telemetry():
            found[1].inject(carrier)
    except Exception as error:  # for example, OTEL_PROPAGATORS names a propagator that is not installed
        _warn_once(repr(error))
        return {}
    parent, state = carrier.get("traceparent", ""), carrier.get("tracestate", "")
    if not TRACEPARENT.fullmatch(parent):
        return {}
    return {"traceparent": parent, "tracestate": state} if _TRACESTATE.fullmatch(state) else {"traceparent": parent}


@functools.lru_cache(maxsize=16)
def _warn_once(error: str) -> None:
    logging.getLogger("cairn_events").warning("events are appended and handled without trace context; check the OpenTelemetry propagators: %s", error)


@contextlib.contextmanager
def in_trace_of(event: Event) -> Generator[None, None, None]:
    """Be in the trace of an event while it is handled. Tracing must not make a handler fail, so an error only loses the trace."""
    with contextlib.ExitStack() as cleanup:
        try:
            if event.traceparent and (found := _telemetry()):
                context, propagate = found
                token = context.attach(propagate.extract({"traceparent": event.traceparent, "tracestate": event.tracestate}))
                cleanup.callback(context.detach, token)
        except Exception as error:  # as in current_trace
            _warn_once(repr(error))
        yield
