import type { NewEvent } from "./events.js";
export interface Returned {
    readonly events: readonly NewEvent[];
    /** The first returned value that is not an event, if any. */
    readonly other: unknown;
}
/** Extracts the events from a handler's result. If the result is a generator, this runs it. */
export declare function eventsIn(value: unknown): Promise<Returned>;
/** Reports whether an error is transient, so that the same request may eventually succeed. */
export declare function mayStillSucceed(error: unknown): boolean;
/** Records the error of an append that acknowledges a delivery, if it is permanent. */
export declare function noteRefused(error: unknown): void;
/** Reports whether `noteRefused` recorded an error or one of its causes, in which case a redelivery would fail again. */
export declare function isRefused(error: unknown): boolean;
