import type { Appends } from "./appends.js";
import type { Cluster } from "./cluster.js";
import { type AnyEvent, type NewEvent, type Recorded } from "./events.js";
import { type Delivery } from "./settling.js";
/**
 * Handles an event of a group. The events that it returns are appended, and settle the delivery in
 * the same step; those without a stream go to that of the event. Without any, the event is done, and
 * so it is after another value, of which a warning tells.
 */
export type Handler<E extends AnyEvent> = (event: Recorded<E>, delivery: Delivery) => Answer | Promise<Answer>;
type Answer = NewEvent | readonly NewEvent[] | undefined | void;
export interface WorkOptions<E extends AnyEvent> {
    /**
     * How many events are handled at the same time. Left out: 1. Those of one key always come one
     * after the other.
     */
    parallel?: number | undefined;
    /** A name for people. Left out: a random one. */
    worker?: string | undefined;
    /** Ends the work. Handlers may go on for `grace` milliseconds; left out: 10,000. */
    signal?: AbortSignal | undefined;
    grace?: number | undefined;
    /**
     * The handler also gets events whose data were erased. Left out: they are done without it, because
     * it could take the missing data for zeros. `failed` is told, or else a warning says so once.
     */
    erased?: boolean | undefined;
    /**
     * The events that answer an event get its tags, so that an erasure by tag finds them, too. So do queries and groups:
     * a group that selects events only by tags gets its own answers.
     */
    inheritTags?: boolean | undefined;
    /**
     * Called when an event was not handled: with the exception of its handler, or because the outcome
     * no longer counted. If it throws, the work ends with that exception.
     */
    failed?: ((event: Recorded<E>, error: unknown) => void) | undefined;
    /** Called when no node responds, before the work goes on. */
    interrupted?: ((error: unknown) => void) | undefined;
}
export declare const workerOptionNames: readonly ["parallel", "worker", "signal", "grace", "failed", "interrupted"];
export declare class Work<E extends AnyEvent> {
    #private;
    constructor(cluster: Cluster, appends: Appends, group: string, handle: Handler<E>, options: WorkOptions<E>);
    /** Works until the signal ends it, or the cluster refuses. */
    run(): Promise<never>;
}
export {};
