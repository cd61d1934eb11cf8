"""Failures of steps, and how they keep their class. Nodes store a text, so the names of the classes follow the message:

    the card is blocked [class shop.CardDeclined, shop.PaymentFailure]

A plain Failure has only its message. The clients for TypeScript and Go read the same form."""

from __future__ import annotations

import logging
import re
from typing import Any

from ._verdicts import Park, reason_of

log = logging.getLogger("cairn_events")

_STORED = re.compile(r"(.*) \[class ([^\s,\[\]]+(?:, [^\s,\[\]]+)*)\]", re.DOTALL)


class Failure(Exception):
    """An error that no other attempt would change: the card is blocked. It is stored, and the process decides what follows.

    If a step raises a subclass, the function gets that class with the same text. Other attributes are not stored, and __init__
    is not called again."""


def stored(failure: Failure) -> str:
    """Return the text that is stored for the failure of a step."""
    names = [_full_name(kind) for kind in type(failure).__mro__ if issubclass(kind, Failure) and kind is not Failure]
    return reason_of(failure, False) + (f" [class {', '.join(dict.fromkeys(names))}]" if names else "")


def restored(text: str) -> Failure:
    """Return the failure that a stored text stands for. It has the first of its classes that this program has."""
    found = _STORED.fullmatch(text)
    if not found:
        return Failure(text)
    message, known = found[1], _subclasses(Failure)
    for name in found[2].split(", "):
        # The class may have moved to another module, or be that of a worker in another language.
        kinds = [kind for kind in known if _full_name(kind) == name] or [kind for kind in known if kind.__name__ == name.rpartition(".")[2]]
        if len(meanings := {_full_name(kind) for kind in kinds}) > 1:
            raise Park(f"a step has failed with the class {name}, which may be {' or '.join(sorted(meanings))}: rename one of them")
        if kinds:
            return _instance(kinds, message)
        log.warning("a step has failed with the class %s, which this application does not define, so the function receives its base class", name)
    return Failure(message)


def _full_name(kind: type) -> str:
    return re.sub(r"[\s,\[\]]", "_", f"{kind.__module__}.{kind.__name__}")


def _subclasses(base: type[Failure]) -> list[type[Failure]]:
    """Return the program's classes that derive from one, each before its bases."""
    found: list[type[Failure]] = []
    for kind in base.__subclasses__():
        if "_stands_in" not in vars(kind):
            found += [*_subclasses(kind), kind]
    return [*dict.fromkeys(found)]


def _instance(kinds: list[type[Failure]], message: str) -> Failure:
    """Return a failure that has all these classes. There are several if the function defines its class anew in each run."""
    kind: Any = kinds[0]
    if len(kinds) > 1 or kind.__str__ is not Failure.__str__ or kind.__repr__ is not Failure.__repr__:
        # Methods of its own could need attributes that are not stored.
        members = {"_stands_in": True, "__module__": kind.__module__, "__str__": Failure.__str__, "__repr__": Failure.__repr__}
        kind = type(kind.__name__, tuple(kinds), members)
    built_in: Any = kind  # makes the instance, because the program's own class may need other arguments
    while built_in.__module__ != "builtins":
        built_in = built_in.__base__
    failure: Failure = built_in.__new__(kind)
    BaseException.__init__(failure, message)
    return failure
