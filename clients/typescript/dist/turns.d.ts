/** The decisions that compete for one stream or query. */
interface Queue {
    readonly key: string;
    /** What lets each of them go on. The first has the turn; none = the queue has ended. */
    readonly waiters: (() => void)[];
    overdue?: ReturnType<typeof setTimeout>;
}
/**
 * The queues of one client, by their keys. Its decisions that compete for a stream or a query go one
 * after the other, in the order in which they came. Otherwise they would refuse each other, and the
 * same one could lose each time. Turns only save work: the conditions of the appends still decide.
 *
 * A queue begins with a conflict, and ends when it is empty. So decisions without competition never
 * wait. A decision has at most one turn, so no two wait for each other.
 */
export type Turns = Map<string, Queue>;
/** The place of one decision, in at most one queue. The decision must leave it at its end. */
export declare class QueuePlace {
    #private;
    hasQueued: boolean;
    constructor(turns: Turns);
    /** Waits for the turn in the queue with that key. Reports whether others were before it. */
    takeTurn(key: string, signal: AbortSignal | undefined): Promise<boolean>;
    leave(): void;
}
export {};
