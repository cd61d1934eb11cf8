/** The decisions that compete for one stream or query. */
interface Queue {
    readonly key: string;
    /** The functions that resume the queued `decide` calls. The first entry belongs to the call that is running. */
    readonly waiters: (() => void)[];
    overdue?: ReturnType<typeof setTimeout>;
}
/**
 * The queues of one client, by key. Decisions that compete for a stream or a query run in arrival order, because they
 * would otherwise conflict, and one could starve. This is only an optimization: append conditions guarantee
 * correctness.
 *
 * A queue is created by a conflict and removed when it is empty, so uncontended decisions never wait. A decision that
 * needs several turns acquires them in key order, which prevents deadlocks.
 */
export type Turns = Map<string, Queue>;
/** One decision's entries in the queues. The decision must call `leave` when it finishes. */
export declare class QueuePlace {
    #private;
    hasQueued: boolean;
    constructor(turns: Turns);
    /** Waits until this call is first in the queue for `key`, as well as in its other queues. Reports whether it had to wait. */
    takeTurn(key: string, signal: AbortSignal | undefined): Promise<boolean>;
    leave(): void;
}
export {};
