"""Prints what the package cairn_events exports, in the form that exports_test.go describes."""

import ast
import importlib
import inspect
import string
import textwrap
import typing
from collections.abc import Callable, Iterator
from typing import Any


def call(name: str, function: Callable[..., Any]) -> str:
    """Return the line of a function, or of a class that makes objects."""
    try:
        signature = inspect.signature(function)
    except ValueError:  # an exception that takes what every exception takes
        return name
    parameters: list[str] = []
    for p in signature.parameters.values():
        if p.kind is p.KEYWORD_ONLY and "*" not in parameters:
            parameters.append("*")
        if p.name != "self":
            parameters.append(p.name if p.default is p.empty else p.name + "?")
    return f"{name}({', '.join(parameters)})"


def attributes(kind: type) -> Iterator[str]:
    """Yield the attributes that a class declares, and those that its objects get when they are made."""
    declaration = ast.parse(textwrap.dedent(inspect.getsource(kind))).body[0]
    assert isinstance(declaration, ast.ClassDef)
    for node in declaration.body:
        if isinstance(node, ast.AnnAssign) and isinstance(node.target, ast.Name):
            yield node.target.id
    for node in ast.walk(declaration):
        if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store) and ast.unparse(node.value) == "self":
            yield node.attr


def members(kind: type) -> Iterator[str]:
    """Yield the lines of a class, with all that it inherits from others of the package."""
    bases = [base for base in kind.__mro__ if base.__module__.startswith(PACKAGE)]
    names = {name for base in bases for name in (*vars(base), *attributes(base))}
    public = sorted(name for name in names if name[0] != "_" or name in ("__enter__", "__aenter__"))
    if typing.Protocol in kind.__mro__:  # programs have classes of their own for it
        yield f"{kind.__name__}(*, {', '.join(public)})"
        return
    yield call(kind.__name__, kind)
    if hasattr(kind, "__match_args__"):
        yield f"case {kind.__name__}({', '.join(name + '?' for name in kind.__match_args__)})"
    for base in kind.__mro__[1:]:
        if base is Exception or base in bases and not base.__module__.startswith(PACKAGE + "._"):
            yield f"{kind.__name__} is {base.__name__}"
    for name in public:
        value = getattr(kind, name, None)
        yield call(f"{kind.__name__}.{name}", value) if inspect.isroutine(value) and callable(value) else f"{kind.__name__}.{name}"


def exports(module: str, names: list[str]) -> Iterator[str]:
    for name in names:
        yield f"from {module} import {name}"
        value = getattr(importlib.import_module(module), name)
        if typing.is_typeddict(value):
            yield from (f'{name}["{key}"]' for key in typing.get_type_hints(value))
        elif inspect.isclass(value):
            yield from members(value)


def defined(module: str) -> list[str]:
    """Return the public names that a module defines."""
    return [name for name in vars(importlib.import_module(module)) if name[0] in string.ascii_uppercase and not hasattr(typing, name)]


PACKAGE = "cairn_events"
lines = {*exports(PACKAGE, importlib.import_module(PACKAGE).__all__)}
for part in (f"{PACKAGE}.errors", f"{PACKAGE}.types"):
    lines |= {*exports(part, defined(part))}
print("\n".join(sorted(lines)))
