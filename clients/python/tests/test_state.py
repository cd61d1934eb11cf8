"""Decisions that share an initial state."""

import asyncio
import copy
import os
import unittest
from collections import Counter, defaultdict, deque
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from threading import Barrier
from typing import Any
from unittest.mock import patch

from cairn_events._state import preserving


class Status:
    pass


@dataclass(slots=True)
class Account:
    balance: int = 0


class SharedState(unittest.TestCase):
    def test_modifications_move_to_a_copy(self) -> None:
        def modify(state: Any) -> Any:
            state["account"].balance += 1
            state["counts"]["a"] += 1
            state["lists"]["a"].append(1)
            state["pair"][0].add(1)
            state["pair"][1].append(1)
            return state

        begin = {"account": Account(), "counts": Counter("a"), "lists": defaultdict(list), "pair": ({0}, deque([0]))}
        before, constant = copy.deepcopy(begin), Status()
        with preserving((begin, constant)) as outcome:
            outcome.value = modify(begin), constant
        self.assertEqual(before, begin)
        self.assertEqual((modify(copy.deepcopy(before)), constant), outcome.value)
        with self.assertRaises(KeyError), preserving(begin):
            modify(begin)["missing"]
        self.assertEqual(before, begin)

    def test_threads(self) -> None:
        shared: list[int] = []

        def run(n: int) -> Any:
            with preserving({"seen": shared}) as outcome:
                shared.append(n)
                os.stat(".")  # lets other threads run
                outcome.value = shared
            return outcome.value

        with patch("cairn_events._state._TURN", 60), ThreadPoolExecutor(8) as pool:
            self.assertEqual([[n] for n in range(500)], list(pool.map(run, range(500))))

    def test_callbacks_may_wait_for_each_other(self) -> None:
        begin: list[int] = []
        both = Barrier(2, timeout=60)

        def run(added: list[int]) -> None:
            with preserving(begin):
                both.wait()
                begin.extend(added)
                both.wait()

        with patch("cairn_events._state._TURN", 0.01), ThreadPoolExecutor(2) as pool:
            for future in [pool.submit(run, []), pool.submit(run, [])]:
                self.assertIsNone(future.exception())
            for future in [pool.submit(run, [1]), pool.submit(run, [])]:
                self.assertIsInstance(future.exception(), TypeError)
        self.assertEqual([], begin)

    def test_overlapping_async_modifications_fail(self) -> None:
        begin: list[int] = []

        async def run() -> None:
            with self.assertRaisesRegex(TypeError, "pass a new begin"), preserving(begin) as outcome:
                outcome.awaited = True
                await asyncio.sleep(0)
                begin.append(1)

        async def both() -> None:
            await asyncio.gather(run(), run())

        asyncio.run(both())
        self.assertEqual([], begin)
