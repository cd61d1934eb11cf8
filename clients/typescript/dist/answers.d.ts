import { type Write } from "./newtimer.js";
export interface Returned {
    readonly writes: readonly Write[];
    /** The first returned value that is neither an event nor a timer change, if any. */
    readonly other: unknown;
}
/** Extracts the events and timer changes from a handler's result. If the result is a generator, this runs it. */
export declare function writesIn(value: unknown): Promise<Returned>;
/** Reports whether an error is transient, so that the same request may eventually succeed. */
export declare function mayStillSucceed(error: unknown): boolean;
/** Records the error of an append that acknowledges a delivery, if it is permanent. */
export declare function noteRefused(error: unknown): void;
/** Reports whether `noteRefused` recorded an error or one of its causes, in which case a redelivery would fail again. */
export declare function isRefused(error: unknown): boolean;
