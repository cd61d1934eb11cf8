"""A temporary node for integration tests."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Generator
from contextlib import contextmanager

from ._client import Cairn
from ._test_binary import cairn_binary

# The node runs as long as this script, which exits when its input closes. So a killed test leaves no node behind.
_SCRIPT = 'echo "$CAIRN_NODE"; exec cat'


@contextmanager
def start_node(definitions: str | os.PathLike[str] | None = None) -> Generator[str, None, None]:
    """Start an empty node on a free port, and yield its address. On exit, stop it and delete its data.
    definitions is a folder that is first applied to the node with `cairn apply`.

    This runs CAIRN_BIN, or cairn from the PATH. Other CAIRN_ variables are ignored, so a test cannot reach another cluster."""
    binary = cairn_binary()
    environment = {name: value for name, value in os.environ.items() if not name.startswith("CAIRN_")}
    command = [binary, "dev", "--single", "--", "sh", "-c", _SCRIPT]
    try:
        node = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment, text=True)
    except OSError as error:
        raise RuntimeError(f"cannot start {binary} ({error.strerror}): install cairn on the PATH, or set CAIRN_BIN") from error
    with node:  # closes the input, and waits for the exit
        assert node.stdout
        if not (url := node.stdout.readline().strip()):
            raise RuntimeError(f"cannot start {binary}: exit status {node.wait()}")
        if definitions is not None:
            command = [binary, "apply", "--node", url, "--file", os.fspath(definitions), "--yes", "-o", "text"]
            applied = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env=environment, text=True, check=False)
            if applied.returncode:
                raise RuntimeError(f"cannot apply {definitions}:\n{applied.stdout}")
        yield url


def cairn_fixture(definitions: str | os.PathLike[str] | None = None) -> Generator[Cairn, None, None]:
    """Yield a client with a node of its own. For pytest, add `cairn = pytest.fixture(cairn_fixture, name="cairn")` to conftest.py.

    To apply a folder first, write a fixture whose body is `yield from cairn_fixture("definitions")`."""
    with start_node(definitions) as url, Cairn(url, token="") as cairn:
        yield cairn


start_cairn = contextmanager(cairn_fixture)
"""The same as a context manager: `with start_cairn() as cairn`."""
