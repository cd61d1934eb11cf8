import type { Call, Sender } from "./call.js";
import { Problem } from "./errors.js";
/**
 * Chooses nodes and pauses for the attempts of one call, and remembers what these attempts have
 * shown.
 */
export declare class Retries {
    #private;
    constructor(cluster: Sender, call: Call);
    /** Returns the node for the next attempt. An attempt at `made` has been made already. */
    next(made?: string): string;
    /**
     * Waits until another attempt makes sense after this error of the last one. Throws the error of
     * the call if none does.
     */
    again(error: unknown): Promise<void>;
}
/**
 * Reports whether another attempt would be refused too. Building a projection can take hours, and
 * only people can free a disk.
 */
export declare function isFinal({ code, document: { status } }: Problem): boolean;
/**
 * Reports whether a refused append could succeed later. A stream below the expected version can
 * still reach it, but a stream above it can't. The state that a guard tests can become anything.
 * A token that is refused now may have been good for an earlier attempt.
 */
export declare function mayHoldLater({ code, document: { stream, expected, actual, conflicting_position } }: Problem): boolean;
export declare function messageOf(error: unknown): string;
