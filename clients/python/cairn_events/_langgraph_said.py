"""What is said in the threads of LangGraph."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, cast

from langchain_core.messages import AIMessage, BaseMessage, ToolMessage, convert_to_messages
from langgraph.checkpoint.serde.types import INTERRUPT, RESUME

from ._agents import duration, words_of

# The task in whose name LangGraph notes what it is told.
_PERSON = "00000000-0000-0000-0000-000000000000"
# The names of those who have none of their own.
_ROLES = {"human": "user", "ai": "assistant"}


class Heard:
    """Which messages of a thread were said already, as far as this program knows."""

    def __init__(self) -> None:
        self._ids: set[str] = set()

    @property
    def any(self) -> bool:
        """The thread has messages."""
        return bool(self._ids)

    def news(self, values: Iterable[tuple[str, Any]], took: float | None = None) -> News:
        """Return what is new in the values of channels. The graph needed so many seconds for it."""
        news = News(self._ids)
        for channel, value in values:
            for message in _messages_in(channel, value):
                # Programs change messages freely, so a field may have anything. What can't be shown is saved all the same.
                with contextlib.suppress(Exception):
                    # The input has no ids yet. They come with the next checkpoint.
                    words = f"{message.type}: {_text_of(message)}"
                    if news.note(message.id or words, True) and not (message.id and news.note(words, False)):
                        news.said += [{name: words_of(text or "") for name, text in one.items()} for one in _said_by(message, took)]
        return news

    def questions(self, writes: Sequence[tuple[str, Any]], task: str) -> News:
        """Return the answers of a person that a task has taken, and what it asks next."""
        news = News(self._ids)
        for channel, value in writes:
            if channel == RESUME and task != _PERSON:  # a task writes all its answers, however they were given
                news.said += [{"who": "user", "text": words_of(one)} for i, one in enumerate(listed(value)) if news.note(f"{task} {i}", True)]
        for channel, value in writes:
            if channel == INTERRUPT:
                for asked in listed(value):
                    words = words_of(getattr(asked, "value", asked))
                    if news.note(f"{getattr(asked, 'id', '')} {words}", True):  # a graph around this one asks the same
                        news.said.append({"who": "assistant", "text": words})
        return news


class News:
    """What an event says for the first time. It counts as heard at once, because another event may be about to say it, too."""

    def __init__(self, heard: set[str]) -> None:
        self.said: list[dict[str, str]] = []
        self._heard = heard
        self._changes: list[tuple[str, bool]] = []

    def note(self, id: str, heard: bool) -> bool:
        """Note whether something was heard, and tell whether that is new."""
        if (id in self._heard) == heard:
            return False
        (self._heard.add if heard else self._heard.discard)(id)
        self._changes.append((id, heard))
        return True

    def take_back(self) -> None:
        """Take everything back, because the event could not be saved. The next one says it."""
        for id, heard in reversed(self._changes):
            (self._heard.discard if heard else self._heard.add)(id)


def _messages_in(channel: str, value: Any) -> Iterator[BaseMessage]:
    """Yield the messages in a channel, which may be one, or a list."""
    if channel == "__start__" and isinstance(value, dict):
        for name, one in cast("dict[str, Any]", value).items():
            # ("user", "Hello") is a list when it is read again.
            pairs = [tuple(listed(given)) if isinstance(given, list) else given for given in listed(one)]
            yield from _messages_in(name, one if _may_be_message(one) else pairs)
        return
    for one in [value] if _may_be_message(value) else listed(value):
        if _may_be_message(one):
            with contextlib.suppress(Exception):  # it is something else
                yield from convert_to_messages([one])
        elif isinstance(one, BaseMessage) and one.type != "remove":
            yield one


def listed(value: Any) -> list[Any]:
    return list(cast("list[Any]", value)) if isinstance(value, (list, tuple)) else [value]


def _may_be_message(one: Any) -> bool:
    """Tell whether something looks like a message as programs write it, such as ("user", "Hello")."""
    match one:
        case {"role": str(), "content": str()} | ("user" | "human" | "system" | "assistant" | "ai", str()):
            return not isinstance(one, list)
        case _:
            return False


def _said_by(message: BaseMessage, took: float | None) -> list[dict[str, str]]:
    how = {"duration": duration(took)} if took is not None and message.type != "human" else {}
    if isinstance(message, ToolMessage):
        return [{"who": "tool", "tool": message.name or "", "text": _text_of(message), **how}]
    who = message.name or _ROLES.get(message.type, message.type)
    facts = cast("dict[str, Any]", message.response_metadata)  # pyright: ignore[reportUnknownMemberType]
    model = facts.get("model_name") or facts.get("model")
    how = ({"model": model} if isinstance(model, str) else {}) | how
    calls = message.tool_calls if isinstance(message, AIMessage) else []
    words = [{"who": who, "text": _text_of(message), **how}] if _text_of(message) or not calls else []
    return words + [{"who": who, "tool": call["name"], "text": words_of(call["args"]), **how} for call in calls]


def _text_of(message: BaseMessage) -> str:
    text: Any = message.text
    return str(text) if isinstance(text, str) else str(text())  # a method before langchain-core 1.0
