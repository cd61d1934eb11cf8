"""Converts the output of `go test -json` into that of a plain `go test`, with a line for each skipped test."""

import json
import sys
from collections import defaultdict
from collections.abc import Iterable, Iterator

PROGRESS = ("=== RUN", "=== PAUSE", "=== CONT", "=== NAME")


def report(lines: Iterable[str]) -> Iterator[str]:
    # The output by package and test. The package's own output has the test "". Tests that pass are removed.
    outputs: defaultdict[str, dict[str, list[str]]] = defaultdict(dict)
    for line in lines:
        try:
            event = json.loads(line)
            action = event["Action"]
        except (ValueError, TypeError, KeyError):
            yield line
            continue
        package, test, text = event.get("Package", ""), event.get("Test", ""), event.get("Output", "")
        if action == "build-output":
            yield text
        elif action == "output" and not text.startswith(PROGRESS):
            outputs[package].setdefault(test, []).append(text)
        elif action == "pass" and test:
            outputs[package].pop(test, None)
        elif action == "skip" and test:
            yield f"SKIPPED: {package} {test}: {skip_reason(outputs[package].pop(test, []))}\n"
        elif action in ("pass", "skip"):
            yield from outputs.pop(package, {}).get("", [])[-1:]
        elif action == "fail" and not test:
            yield from failures(outputs.pop(package, {}))
    for unfinished in outputs.values():
        yield from failures(unfinished)


def skip_reason(output: list[str]) -> str:
    """Returns the last line that a skipped test has logged."""
    logged = [line.strip() for line in output if not line.lstrip().startswith("--- SKIP")]
    return logged[-1].replace("SKIPPED: ", "") if logged else "no reason was given"


def failures(outputs: dict[str, list[str]]) -> Iterator[str]:
    """Returns the output of the tests that have failed or never ended, and then that of their package."""
    for test, output in outputs.items():
        if test:
            yield f"=== {test}\n"
            yield from output
    yield from outputs.get("", [])


if __name__ == "__main__":
    # A test may print any bytes, whatever the locale is.
    for text in report(line.decode(errors="replace") for line in sys.stdin.buffer):
        sys.stdout.buffer.write(text.encode(errors="replace"))
        sys.stdout.buffer.flush()
