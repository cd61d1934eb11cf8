import type { NewStreamEvent, Query } from "./api.js";
/** Throws if nodes reject the streams or the query of a decision. */
export declare function checkSelection(streams: readonly string[], query: Query): void;
/** Validates an event that has passed through JSON, and returns the size that counts towards the limit of an append. */
export declare function checkEvent(event: NewStreamEvent): number;
/** Throws if nodes reject an append that follows `history`. All events must have IDs. Schemas and guards are not checked. */
export declare function checkAppend(events: readonly NewStreamEvent[], history: readonly NewStreamEvent[]): void;
/** Throws if nodes reject the timers that an append sets or cancels. Their conditions are not evaluated. */
export declare function checkTimers(timers: readonly {
    events: readonly NewStreamEvent[];
    key: string | undefined;
}[], cancelled: readonly string[]): void;
