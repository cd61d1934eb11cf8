import { type Guard, type StateFactory } from "./begin.js";
import type { AnyEvent, Recorded } from "./events.js";
import type { Cursor } from "./model.js";
import type { Snapshot } from "./snapshot.js";
export interface AggregateOptions<E extends AnyEvent, S, B = () => S> {
    /** Creates the state before the first event: a function without side effects, or a class. */
    begin: B;
    /** Returns the state after an event. It may modify the state, which must depend only on the events. */
    fold: (state: S, event: Recorded<E>) => S | Promise<S>;
    /**
     * Returns a deep copy that keeps constants that are compared with ===. It is required for class instances, and to cache a
     * state with getters. A copy that may behave differently from the original is not used.
     */
    clone?: (state: S) => S;
    cache?: {
        /** The number of states to keep, 1,000 by default. The least recently used one is evicted first. */
        entries?: number;
        /** How long an unused state is kept, "10m" by default. This limits how long erased data remains in memory. */
        maxAge?: string;
    };
}
/**
 * Returns a fold with an in-memory cache of its results, so that `decide` and `load` read only new events. They fold all
 * events again after an erasure, a deletion, a schema change or a restore, and always before cluster version 9.
 */
export declare function aggregate<E extends AnyEvent, S>(options: AggregateOptions<E, S, StateFactory<S>>): Aggregate<E, S>;
/** The result of {@link aggregate}. Create one per fold and share it. */
export declare class Aggregate<E extends AnyEvent, S> {
    #private;
    readonly begin: () => S;
    readonly fold: (state: S, event: Recorded<E>) => S | Promise<S>;
    /** @internal */
    readonly clone: ((state: S) => S) | undefined;
    constructor(options: AggregateOptions<E, S, StateFactory<S>>);
    /** @internal */
    get guard(): Guard;
    /** @internal */
    get(key: string): {
        state: Snapshot<S>;
        cursor: Cursor;
    } | undefined;
    /** @internal */
    put(key: string, state: Snapshot<S>, cursor: Cursor): void;
    /** @internal */
    drop(key: string): void;
}
