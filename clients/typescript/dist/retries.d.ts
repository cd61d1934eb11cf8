import type { Call, Sender } from "./call.js";
import { Problem } from "./errors.js";
/** Chooses the node and the backoff for each attempt of one call, and tracks whether the outcome is unknown. */
export declare class Retries {
    #private;
    constructor(cluster: Sender, call: Call);
    /** True if an earlier attempt may have committed, or may still commit. */
    get isUnknown(): boolean;
    /** Returns the node for the next attempt. `made` records an attempt that the caller has already made. */
    next(made?: string): string;
    /** Waits before the next attempt, or throws the call's error if it must not be retried. */
    again(error: unknown): Promise<void>;
}
/** Reports whether a retry is pointless. Building a projection can take hours, and a full disk needs an operator. */
export declare function isFinal({ code, document: { status } }: Problem): boolean;
/**
 * Reports whether an earlier attempt of a rejected append, still in flight, could yet commit. It cannot if the events that were read
 * have changed, or if the stream is past the expected version. A deletion can make any other condition hold, the state that a guard
 * checks can change, and the earlier attempt may have passed authorization.
 */
export declare function mayHoldLater({ code, document: { stream, changed, expected, actual } }: Problem): boolean;
export declare function messageOf(error: unknown): string;
