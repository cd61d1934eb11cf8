import type { AgentInputItem } from "@openai/agents";
import type { Recorded } from "./events.js";
import { type Parts } from "./parts.js";
/** The event data of an item. `key` identifies the process step that added it. */
export type ItemData = ({
    item: unknown;
} | {
    parts: Parts;
}) & {
    key?: string;
};
export declare function itemOf(data: ItemData, pieces: readonly Recorded[]): AgentInputItem;
/** Encodes an item as JSON, with binary content in base64. */
export declare function textOf(item: unknown): string;
/** Encodes a value as JSON with sorted keys. */
export declare function canonical(value: unknown): string;
/** Returns the call ID if the item is a tool result. */
export declare function resultOf(item: AgentInputItem | undefined): string | undefined;
/** Returns the IDs of calls whose result is among the items but whose call is not, because it waited for approval. */
export declare function approved(items: readonly AgentInputItem[]): string[];
/** Reports whether a call has a result. Some models reuse IDs, so only the last call with the ID is checked. */
export declare function hasResult(items: readonly AgentInputItem[], call: string): boolean;
