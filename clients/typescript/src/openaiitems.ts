import type { AgentInputItem } from "@openai/agents";
import type { Recorded } from "./events.js";
import { joined, type Parts } from "./parts.js";

/** The event data of an item. `key` identifies the process step that added it. */
export type ItemData = ({ item: unknown } | { parts: Parts }) & { key?: string };

export function itemOf(data: ItemData, pieces: readonly Recorded[]): AgentInputItem {
  const text =
    "item" in data
      ? JSON.stringify(data.item, (_, value) => (typeof value === "bigint" ? Number(value) : value))
      : new TextDecoder().decode(joined(data.parts, pieces));
  return JSON.parse(text, (_, value) =>
    typeof value?.$bytes === "string" ? new Uint8Array(Buffer.from(value.$bytes, "base64")) : value,
  );
}

/** Encodes an item as JSON, with binary content in base64. */
export function textOf(item: unknown): string {
  return JSON.stringify(item, withBytes);
}

function withBytes(this: Record<string, unknown>, name: string, value: unknown): unknown {
  const original = this[name]; // `value` is the result of Buffer's toJSON
  return original instanceof Uint8Array ? { $bytes: Buffer.from(original).toString("base64") } : value;
}

/** Encodes a value as JSON with sorted keys. */
export function canonical(value: unknown): string {
  return JSON.stringify(JSON.parse(textOf(value)), (_, one) =>
    typeof one === "object" && one !== null && !Array.isArray(one)
      ? Object.fromEntries(Object.entries(one).sort(([a], [b]) => (a < b ? -1 : 1)))
      : one,
  );
}

/** Returns the call ID if the item is a tool result. */
export function resultOf(item: AgentInputItem | undefined): string | undefined {
  return item && "callId" in item && /_(result|output)$/.test(item.type ?? "") ? (item.callId ?? undefined) : undefined;
}

/** Returns the IDs of calls whose result is among the items but whose call is not, because it waited for approval. */
export function approved(items: readonly AgentInputItem[]): string[] {
  return items.flatMap((item, i) => {
    const call = resultOf(item);
    return call === undefined || items.slice(0, i).some((one) => isOf(one, call)) ? [] : [call];
  });
}

/** Reports whether a call has a result. Some models reuse IDs, so only the last call with the ID is checked. */
export function hasResult(items: readonly AgentInputItem[], call: string): boolean {
  return resultOf(items.findLast((item) => isOf(item, call))) !== undefined;
}

function isOf(item: AgentInputItem, call: string): boolean {
  return "callId" in item && item.callId === call;
}
