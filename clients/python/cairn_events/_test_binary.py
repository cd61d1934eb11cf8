"""Locates the cairn binary for the test helpers."""

import os


def cairn_binary() -> str:
    """Return the program to run. CAIRN_BIN names the binary or its directory; without it, the PATH is searched."""
    path = os.environ.get("CAIRN_BIN", "")
    return os.path.join(path, "cairn") if os.path.isdir(path) else path or "cairn"
