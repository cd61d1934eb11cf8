import { type AgentInputItem, getCurrentSpan } from "@openai/agents";
import { type Said, wordsOf } from "./said.js";

/**
 * Returns the transcript entries of each item. Some items, such as reasoning, have none. `agent` is the active agent
 * after the last item, so it does not apply before a handoff.
 */
export function saidBy(items: readonly AgentInputItem[], agent = "assistant"): Said[][] {
  let who = items.some(successor) ? "assistant" : agent;
  return items.map((item) => {
    const said = saidOf(item, who);
    who = successor(item) ?? who;
    return said;
  });
}

function saidOf(item: AgentInputItem, agent: string): Said[] {
  const { model } = item.providerData ?? {};
  const by = { who: agent, ...(typeof model === "string" && { model }) };
  switch (item.type) {
    case undefined:
    case "message":
      if (!item.role) return []; // for example, an item that a wrapper has encrypted
      return [{ ...(item.role === "assistant" ? by : { who: item.role }), text: textOf(item.content) }];
    case "function_call":
      return [{ ...by, tool: item.name, text: item.arguments }];
    case "function_call_result":
      return [{ who: "tool", tool: item.name, text: textOf(item.output) }];
    case "hosted_tool_call":
      return [{ ...by, tool: item.name, text: item.arguments ?? "" }];
    default:
      return [];
  }
}

/** Returns the name of the running agent from its span, which exists even if tracing is disabled. */
export function currentAgent(): string | undefined {
  let span = getCurrentSpan();
  while (span && span.spanData.type !== "agent") span = span.previousSpan ?? null;
  return span?.spanData["name"];
}

/** Returns the name of the target agent if the item is the result of a handoff. */
function successor(item: AgentInputItem): string | undefined {
  if (item.type !== "function_call_result") return undefined;
  return /^\{"assistant":"([^"\\]+)"\}$/.exec(textOf(item.output))?.[1];
}

/** Returns the text of a message or a result. Other content is represented by its type. */
function textOf(content: unknown): string {
  if (typeof content === "string") return content;
  const pieces = [content ?? []].flat() as ({
    type?: unknown;
    text?: unknown;
    refusal?: unknown;
    transcript?: unknown;
  } | null)[];
  return pieces
    .map((one) => wordsOf(one?.text ?? one?.refusal ?? one?.transcript ?? (one?.type ? `(${wordsOf(one.type)})` : one)))
    .join("\n");
}
