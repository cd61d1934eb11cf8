import type { AgentInputItem } from "@openai/agents";
import type { Recorded } from "./events.js";
import { joined, type Parts } from "./parts.js";

/** An item as an event has it. `key` is that of the step of a process that has added it. */
export type ItemData = ({ item: unknown } | { parts: Parts }) & { key?: string };

/** Returns the item of an event. */
export function itemOf(data: ItemData, pieces: readonly Recorded[]): AgentInputItem {
  const text =
    "item" in data
      ? JSON.stringify(data.item, (_, value) => (typeof value === "bigint" ? Number(value) : value))
      : new TextDecoder().decode(joined(data.parts, pieces));
  return JSON.parse(text, (_, value) =>
    typeof value?.$bytes === "string" ? new Uint8Array(Buffer.from(value.$bytes, "base64")) : value,
  );
}

/** Returns the JSON of an item. Files and images may be bytes, which JSON lacks. */
export function textOf(item: unknown): string {
  return JSON.stringify(item, withBytes);
}

function withBytes(this: Record<string, unknown>, name: string, value: unknown): unknown {
  const original = this[name]; // a Buffer has a form of its own in JSON
  return original instanceof Uint8Array ? { $bytes: Buffer.from(original).toString("base64") } : value;
}

/** Returns the same text for equal values, in whatever order their members are. */
export function canonical(value: unknown): string {
  return JSON.stringify(JSON.parse(textOf(value)), (_, one) =>
    typeof one === "object" && one !== null && !Array.isArray(one)
      ? Object.fromEntries(Object.entries(one).sort(([a], [b]) => (a < b ? -1 : 1)))
      : one,
  );
}

/** Returns the id of the call of a tool whose result an item is; undefined = it is something else. */
export function resultOf(item: AgentInputItem | undefined): string | undefined {
  return item && "callId" in item && /_(result|output)$/.test(item.type ?? "") ? (item.callId ?? undefined) : undefined;
}

/** Returns the calls that have a result among the items, but were made before them. A person had to approve these. */
export function approved(items: readonly AgentInputItem[]): string[] {
  return items.flatMap((item, i) => {
    const call = resultOf(item);
    return call === undefined || items.slice(0, i).some((one) => isOf(one, call)) ? [] : [call];
  });
}

/** Reports whether a call has its result. Some models use an id again, so the last call with it counts. */
export function hasResult(items: readonly AgentInputItem[], call: string): boolean {
  return resultOf(items.findLast((item) => isOf(item, call))) !== undefined;
}

function isOf(item: AgentInputItem, call: string): boolean {
  return "callId" in item && item.callId === call;
}
