"""Appends and reads with the Python client's default settings, and prints the time after each success."""

import sys
import time

from cairn_events import Cairn, Event

cairn = Cairn(sys.argv[1])
try:
    for i in range(3000):
        cairn.append(f"python-{i}", Event("Probed", {"text": "x" * 20_000}))
        assert len(list(cairn.read(f"python-{i}"))) == 1
        print(time.time(), flush=True)
        time.sleep(0.5)
except Exception:
    print("failed", flush=True)
    raise
