"""What the items of the OpenAI Agents SDK say."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, cast

from agents.tracing import get_current_span

from ._agents import words_of
from ._openai_agents_items import field_of


def current_agent() -> str | None:
    """Return the name of the agent that the runner runs; None = a tool or the program itself calls, or the run has only begun."""
    data: Any = getattr(get_current_span(), "span_data", None)
    return str(data.name) if getattr(data, "type", "") == "agent" else None


def note_tools(items: Sequence[Any], tools: dict[str, str]) -> None:
    """Note the names of the tools that items call, by the id of the call."""
    for item in items:
        if field_of(item, "type") == "function_call":
            tools[_text_of(item.get("call_id"))] = _text_of(item.get("name"))


def said_by(items: Sequence[Any], tools: dict[str, str], agent: str) -> list[list[dict[str, str]]]:
    """Return what each item says. Some say nothing, such as what a model thinks for itself, and all that have an unknown form.
    tools has the names of tools by call."""
    said: list[list[dict[str, str]]] = []
    for item in items:
        note_tools([item], tools)
        role = _text_of(field_of(item, "role"))
        match field_of(item, "type") or "message":
            case "message" if role:
                said.append([{"who": agent if role == "assistant" else role, "text": _text_of(item.get("content"))}])
            case "function_call":
                said.append([{"who": agent, "tool": _text_of(item.get("name")), "text": _text_of(item.get("arguments"))}])
            case "function_call_output":
                said.append([{"who": "tool", "tool": tools.get(_text_of(item.get("call_id")), ""), "text": _text_of(item.get("output"))}])
            case _:
                said.append([])
    return said


def _text_of(content: Any) -> str:
    """Return the text of a message or a result."""
    pieces = cast("list[object]", content) if isinstance(content, list) else [content]
    return "\n".join(_piece(one) for one in pieces if one is not None)


def _piece(one: Any) -> str:
    """A piece without a text, such as an image, is only named."""
    text = field_of(one, "text") or field_of(one, "refusal") or field_of(one, "transcript")
    if text:
        return words_of(text)
    return f"({one['type']})" if field_of(one, "type") else words_of(one)
