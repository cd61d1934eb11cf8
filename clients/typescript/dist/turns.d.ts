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
 * wait. A decision that competes in several places needs all their turns at once. It takes them in the
 * order of their keys, so no two decisions wait for each other.
 */
export type Turns = Map<string, Queue>;
/** The places of one decision in queues. The decision must leave them at its end. */
export declare class QueuePlace {
    #private;
    hasQueued: boolean;
    constructor(turns: Turns);
    /**
     * Waits for the turn in the queue with that key, and for those that it had so far. Reports whether
     * others were before it.
     */
    takeTurn(key: string, signal: AbortSignal | undefined): Promise<boolean>;
    leave(): void;
}
export {};
