import { type AgentInputItem, getCurrentSpan } from "@openai/agents";
import { type Said, wordsOf } from "./said.js";

/**
 * Returns what each item says. Some say nothing, such as what a model thinks for itself. `agent` is the one that has the
 * conversation at the end: after a handoff, another one than before.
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
      if (!item.role) return []; // such as what a wrapper has encrypted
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

/** Returns the name of the agent that the runner runs, if it says so. Its span has the name, also if nothing is traced. */
export function currentAgent(): string | undefined {
  let span = getCurrentSpan();
  while (span && span.spanData.type !== "agent") span = span.previousSpan ?? null;
  return span?.spanData["name"];
}

/** Returns the name of the agent that gets the conversation with this item, if it is the result of a handoff. */
function successor(item: AgentInputItem): string | undefined {
  if (item.type !== "function_call_result") return undefined;
  return /^\{"assistant":"([^"\\]+)"\}$/.exec(textOf(item.output))?.[1];
}

/** Returns the text of a message or a result. Anything else is named. */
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
