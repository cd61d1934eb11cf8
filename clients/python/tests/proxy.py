"""The program that serves a node in memory: clients/cases/README.md."""

import os
import subprocess
import urllib.request
from pathlib import Path
from typing import Any
from urllib.error import HTTPError

from cairn_events._json import decoder, encode

CASES = Path(__file__).parents[2] / "cases"
decode = decoder(decimals=False)


def need_cairn() -> None:
    """Build the program that ProcessTest starts, unless CAIRN_BIN names one."""
    if not os.environ.get("CAIRN_BIN"):
        program = CASES.parents[1] / "bin/test/python/cairn"
        subprocess.run(["go", "build", "-o", program, "./cmd/cairn"], cwd=CASES.parents[1], check=True)
        os.environ["CAIRN_BIN"] = str(program)


class Proxy:
    def __init__(self) -> None:
        command = os.environ.get("CASES_PROXY")
        run = [command] if command else ["go", "run", "./clients/cases/proxy"]
        self.process = subprocess.Popen(run, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, cwd=CASES.parents[1])
        assert self.process.stdout
        self.url = self.process.stdout.readline().strip()

    def begin(self, case: dict[str, Any] | None = None) -> dict[str, Any]:
        """Begin with an empty log, and return options for the client."""
        options: dict[str, Any] = self.ask("/begin", case or {})
        return options

    def ask(self, path: str, body: Any) -> Any:
        try:
            with urllib.request.urlopen(self.url + path, encode(body).encode(errors="surrogatepass"), timeout=30) as response:
                return decode(response.read())
        except HTTPError as refused:
            refused.close()
            raise

    def close(self) -> None:
        assert self.process.stdin and self.process.stdout
        self.process.stdin.close()
        self.process.wait(30)
        self.process.stdout.close()
