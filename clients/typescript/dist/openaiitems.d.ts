import type { AgentInputItem } from "@openai/agents";
import type { Recorded } from "./events.js";
import { type Parts } from "./parts.js";
/** An item as an event has it. `key` is that of the step of a process that has added it. */
export type ItemData = ({
    item: unknown;
} | {
    parts: Parts;
}) & {
    key?: string;
};
/** Returns the item of an event. */
export declare function itemOf(data: ItemData, pieces: readonly Recorded[]): AgentInputItem;
/** Returns the JSON of an item. Files and images may be bytes, which JSON lacks. */
export declare function textOf(item: unknown): string;
/** Returns the same text for equal values, in whatever order their members are. */
export declare function canonical(value: unknown): string;
/** Returns the id of the call of a tool whose result an item is; undefined = it is something else. */
export declare function resultOf(item: AgentInputItem | undefined): string | undefined;
/** Returns the calls that have a result among the items, but were made before them. A person had to approve these. */
export declare function approved(items: readonly AgentInputItem[]): string[];
/** Reports whether a call has its result. Some models use an id again, so the last call with it counts. */
export declare function hasResult(items: readonly AgentInputItem[], call: string): boolean;
