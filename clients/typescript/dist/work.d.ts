import type { Appends } from "./appends.js";
import type { Cluster } from "./cluster.js";
import { type AnyEvent, type NewEvent, type Recorded } from "./events.js";
import { type TimerChange } from "./newtimer.js";
import { type Delivery } from "./settling.js";
/**
 * Handles an event of a consumer group. Returned events are appended atomically with the acknowledgement, by default to
 * the handled event's stream. Returning nothing also acknowledges the event. Any other value is ignored, with a
 * warning. `T` is `TimerChange` if the handler also sets or cancels timers.
 */
export type Handler<E extends AnyEvent, T = never> = (event: Recorded<E>, delivery: Delivery) => Answer<T> | Promise<Answer<T>>;
type Answer<T> = NewEvent | readonly (NewEvent | T)[] | undefined | void;
export interface WorkOptions<E extends AnyEvent> {
    /** The number of events to handle concurrently. Default: 1. Events with the same key are always handled in order. */
    parallel?: number | undefined;
    /** The worker's name in status output. Default: a random one. */
    worker?: string | undefined;
    /** Stops the worker. Running handlers get `grace` milliseconds to finish, 10,000 by default. */
    signal?: AbortSignal | undefined;
    grace?: number | undefined;
    /**
     * Also passes erased events to the handler. By default they are acknowledged without it, because it could
     * misinterpret the missing data, and are reported to `failed` or in one warning.
     */
    erased?: boolean | undefined;
    /**
     * Copies the handled event's tags to the handler's events, so that an erasure by tag covers them. Queries and groups
     * then match them too, so a group that selects only by tag receives its own output.
     */
    inheritTags?: boolean | undefined;
    /**
     * Called when a handler throws or its result is rejected. If this callback throws, `work` throws that exception. Without
     * it, errors other than `RetryIn` go to `console.error`.
     */
    failed?: ((event: Recorded<E>, error: unknown) => void) | undefined;
    /** Called before a retry if no node responds. */
    interrupted?: ((error: unknown) => void) | undefined;
}
export declare const workerOptionNames: readonly ["parallel", "worker", "signal", "grace", "failed", "interrupted"];
export declare class Work<E extends AnyEvent> {
    #private;
    constructor(cluster: Cluster, appends: Appends, group: string, handle: Handler<E, TimerChange>, options: WorkOptions<E>);
    /** Runs until the signal is aborted or the cluster returns a permanent error. */
    run(): Promise<never>;
}
export {};
