"""Test helpers: given/when/then for deciders, and a temporary node for integration tests."""

from ._scenario import Given, Scenario, erased, given
from ._test_node import cairn_fixture, start_cairn, start_node

__all__ = ["Given", "Scenario", "cairn_fixture", "erased", "given", "start_cairn", "start_node"]
