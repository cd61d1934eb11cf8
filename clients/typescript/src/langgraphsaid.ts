import { AIMessage, BaseMessage, coerceMessageLikeToMessage, ToolMessage } from "@langchain/core/messages";
import { INTERRUPT, isDeltaSnapshot, type PendingWrite, RESUME } from "@langchain/langgraph-checkpoint";
import { durationOf, type Said, wordsOf } from "./said.js";

/** The names of those who have none of their own. */
const roles: Record<string, string> = { human: "user", ai: "assistant" };

/** Which messages of a thread were said already, as far as this program knows. */
export class Heard {
  readonly #ids = new Set<string>();

  /** The thread has messages. */
  get any(): boolean {
    return this.#ids.size > 0;
  }

  /** Returns what is new in the values of channels. The graph needed `took` milliseconds for it. */
  news(values: readonly (readonly [channel: string, value: unknown])[], took?: number): News {
    const news = new News(this.#ids);
    for (const [channel, value] of values) {
      for (const message of messagesIn(channel, value)) {
        try {
          // The input has no ids yet. They come with the next checkpoint.
          const words = `${message.type}: ${message.text}`;
          const isNew = news.note(message.id ?? words, true) && !(message.id !== undefined && news.note(words, false));
          if (isNew) news.said.push(...saidBy(message, took));
        } catch {
          // Programs change messages freely, so a field may have anything. What can't be shown is saved all the same.
        }
      }
    }
    return news;
  }

  /** Returns the answers of a person that a task has taken, and what it asks next. */
  questions(writes: readonly PendingWrite[], task: string): News {
    const news = new News(this.#ids);
    for (const [channel, value] of writes) {
      // A task writes all its answers, however they were given.
      if (channel !== RESUME || task === person || isQuestionId(task)) continue;
      for (const [i, answer] of [value].flat().entries())
        if (news.note(`${task} ${i}`, true)) news.said.push({ who: "user", text: wordsOf(answer) });
    }
    for (const [channel, value] of writes) {
      if (channel !== INTERRUPT) continue;
      const all = [value].flat() as { id?: string; value?: unknown }[];
      for (const asked of all) // a graph around this one asks the same
        if (news.note(asked.id ?? "", true)) news.said.push({ who: "assistant", text: wordsOf(asked.value) });
    }
    return news;
  }
}

/** What an event says for the first time. It counts as heard at once, because another event may be about to say it, too. */
export class News {
  readonly said: Said[] = [];
  readonly #heard: Set<string>;
  readonly #changes: [id: string, heard: boolean][] = [];

  constructor(heard: Set<string>) {
    this.#heard = heard;
  }

  /** Notes whether something was heard. Reports whether that is new. */
  note(id: string, heard: boolean): boolean {
    if (this.#heard.has(id) === heard) return false;
    this.#heard[heard ? "add" : "delete"](id);
    this.#changes.push([id, heard]);
    return true;
  }

  /** Takes everything back, because the event could not be saved. The next one says it. */
  takeBack(): void {
    for (const [id, heard] of this.#changes.reverse()) this.#heard[heard ? "delete" : "add"](id);
  }
}

/** The task in whose name LangGraph notes what it is told. */
const person = "00000000-0000-0000-0000-000000000000";

/** Reports whether a text is the id of an interrupt. LangGraph notes an answer with such an id in its name. */
export function isQuestionId(text: string): boolean {
  return /^[0-9a-f]{32}$/.test(text);
}

/** Returns the messages in a channel, which may be one, or a list. */
function messagesIn(channel: string, value: unknown): BaseMessage[] {
  if (isDeltaSnapshot(value)) return messagesIn(channel, value.value);
  if (channel === "__start__" && typeof value === "object" && value !== null && !Array.isArray(value))
    return Object.entries(value).flatMap(([name, given]) => messagesIn(name, given));
  return [value].flat().flatMap((one) => {
    if (BaseMessage.isInstance(one)) return [one];
    const { role, content, id } = (one ?? {}) as { role?: unknown; content?: unknown; id?: unknown };
    if (typeof role !== "string" || typeof content !== "string") return [];
    try {
      return [coerceMessageLikeToMessage({ role, content, id } as never)];
    } catch {
      return []; // it is something else, such as a cook with a soup
    }
  });
}

function saidBy(message: BaseMessage, took: number | undefined): Said[] {
  const { type, text, name, response_metadata: facts } = message;
  const duration = took !== undefined && type !== "human" ? { duration: durationOf(took) } : {};
  if (ToolMessage.isInstance(message)) return [{ who: "tool", ...(name && { tool: name }), text, ...duration }];
  const who = name ?? roles[type] ?? type;
  const { model_name: model = "model" in facts ? facts["model"] : undefined } = facts as Record<string, unknown>;
  const how = { ...(typeof model === "string" && { model }), ...duration };
  const calls = AIMessage.isInstance(message) ? (message.tool_calls ?? []) : [];
  const words = text || calls.length === 0 ? [{ who, text, ...how }] : [];
  return [...words, ...calls.map((call) => ({ who, tool: call.name, text: JSON.stringify(call.args), ...how }))];
}
