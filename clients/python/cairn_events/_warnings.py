"""Warnings about a probable mistake in a request, most of which nodes send."""

import functools
import logging


@functools.lru_cache(maxsize=64)
def warn_once(warning: str) -> None:
    """Log a warning, unless it is among the most recent ones."""
    logging.getLogger("cairn_events").warning("%s", warning)
