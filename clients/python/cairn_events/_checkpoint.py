"""Where a subscription continues after the program has ended."""

from __future__ import annotations

import os
import tempfile
import time
from typing import BinaryIO, Protocol

# How often a file is forced to the disk while events pour in.
_SYNC_EVERY = 1.0


class Checkpoint(Protocol):
    """A place for position@log, such as a row of a database."""

    def load(self) -> str | None:
        """Return what was saved last, or None."""
        ...

    def save(self, at: str) -> None:
        """Replace it."""
        ...


class AsyncCheckpoint(Protocol):
    """A Checkpoint with async methods, for AsyncCairn."""

    async def load(self) -> str | None: ...

    async def save(self, at: str) -> None: ...


class CheckpointFile:
    """A checkpoint in a file with one line. Only one program at a time may use it.

    The file is always whole. When the program is killed, it has the newest checkpoint. When the machine crashes, it
    may be a second old, and the events since then come again.
    """

    def __init__(self, path: str | os.PathLike[str]) -> None:
        self._path = os.path.realpath(path)  # replace the file, not a link to it
        self._log = ""
        self._file: BinaryIO | None = None
        self._synced = 0.0

    def load(self) -> str | None:
        try:
            with open(self._path, encoding="utf-8") as file:
                text = file.read().strip()
        except FileNotFoundError:
            return None
        number, _, log = text.partition("@")
        if not number.isdecimal() or not log:
            raise ValueError(f"{self._path} has no checkpoint of the form position@log: {text!r:.100}")
        return f"{int(number)}@{log}"

    def save(self, at: str) -> None:
        number, _, log = at.partition("@")
        if self._file is None or log != self._log:
            self._replace(f"{int(number):020}@{log}\n".encode())
            self._log = log
            return
        # The digits have the same length each time, and a disk writes so few bytes in one step.
        self._file.seek(0)
        self._file.write(f"{int(number):020}".encode())
        if time.monotonic() - self._synced > _SYNC_EVERY:
            self._sync()

    def _replace(self, line: bytes) -> None:
        self.close()
        handle, name = tempfile.mkstemp(prefix=os.path.basename(self._path) + ".", dir=os.path.dirname(self._path))
        file = open(handle, "r+b", buffering=0)
        try:
            file.write(line)
            os.fsync(handle)
            os.replace(name, self._path)
        except BaseException:
            file.close()
            os.unlink(name)
            raise
        self._file, self._synced = file, time.monotonic()
        if os.name == "posix":  # make the new name durable
            directory = os.open(os.path.dirname(self._path), os.O_RDONLY)
            try:
                os.fsync(directory)
            finally:
                os.close(directory)

    def _sync(self) -> None:
        if self._file:
            os.fsync(self._file.fileno())
            self._synced = time.monotonic()

    def close(self) -> None:
        if self._file:
            try:
                self._sync()
            finally:
                self._file.close()
                self._file = None
