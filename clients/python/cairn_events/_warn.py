"""Warnings about the application's use of the client."""

from __future__ import annotations

import inspect
import warnings


def warn(message: str, category: type[Warning] = UserWarning) -> None:
    """Attribute a warning to the nearest caller outside this package, whose depth differs between Cairn and AsyncCairn."""
    frame, level = inspect.currentframe(), 1
    while frame and frame.f_globals.get("__name__", "").startswith((__name__.removesuffix("_warn"), "contextlib")):
        frame, level = frame.f_back, level + 1
    warnings.warn(message, category, stacklevel=level)
