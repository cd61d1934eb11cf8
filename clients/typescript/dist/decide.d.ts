import { Aggregate } from "./aggregate.js";
import type * as api from "./api.js";
import type { Appends } from "./appends.js";
import type { Cluster } from "./cluster.js";
import { type RowKey } from "./deciderow.js";
import type { AnyEvent, NewEvent, Recorded } from "./events.js";
import { type Delivery } from "./settling.js";
/** A decision that depends on events. `S` is the state that they are folded into. */
export interface Decider<E extends AnyEvent, S> {
    /**
     * The decision depends on all events of these streams, which need not exist. New events without a
     * stream go to the first one.
     */
    streams?: readonly string[];
    /**
     * It also depends on all events that one of these items matches. `{ items, streams }` and
     * `{ items, category }` look only there.
     */
    query?: readonly api.QueryItem[] | api.Query;
    /**
     * The state before the first event. Decisions can share it: if a callback modifies its plain objects, arrays, maps, sets
     * or dates, the decision continues with copies, and the originals are restored. Class instances are not protected.
     */
    begin: S;
    /** Returns the state after an event. It must not modify a class instance that is part of `begin`. */
    fold: (state: S, event: Recorded<E>) => S | Promise<S>;
    /**
     * Throws `Erased` at an event whose data were erased. Without it, `fold` gets such an event, with
     * `erased` set and null as its data.
     */
    failOnErased?: boolean;
    /**
     * Returns the events to append; none = there is nothing to do. It may be called several times, so
     * it must have no side effects. If it modifies the state, a retry reads and folds all events again.
     * It must not modify `#private` fields, because that cannot be detected.
     */
    decide: (state: S) => readonly NewEvent<E>[] | Promise<readonly NewEvent<E>[]>;
    /**
     * How many decisions may fail because other events were appended meanwhile. Left out: 30, and more
     * until `retryFor` is over.
     */
    tries?: number;
    /** Events of groups that the append answers. The handler of `work` gets what this needs. */
    settles?: readonly Delivery[];
    /**
     * Makes every read linearizable. By default the first read is local, which saves a quorum round, so the callbacks may
     * first see a state that lacks recent writes of other clients, but nothing that this client has written or read. The
     * outcome is never based on such a state. `row`, `settles` and `tries: 1` imply this option.
     */
    linearizable?: boolean;
    signal?: AbortSignal;
}
/** A decision whose state an aggregate folds and caches. */
export interface AggregateDecider<E extends AnyEvent, S> extends Omit<Decider<E, S>, "begin" | "fold"> {
    aggregate: Aggregate<E, S>;
}
/** A decision whose state is a row, or the projection's `init` if there is no such row. */
export interface RowDecider<E extends AnyEvent, S> extends Omit<Decider<E, S>, keyof DecisionModel<E, S>> {
    /** The projection must be keyed by stream. The decision depends on that stream, and throws `RowStopped` if the row has failed. */
    row: RowKey;
}
export type AnyDecider<E extends AnyEvent, S> = Decider<E, S> | AggregateDecider<E, S> | RowDecider<E, S>;
/** Selects the events that `load` folds. */
export type LoadOptions = Pick<Decider<AnyEvent, unknown>, "streams" | "query" | "failOnErased" | "signal">;
/** The part of a decider that selects events and folds them into a state. Several commands can share it. */
export type DecisionModel<E extends AnyEvent, S> = Pick<Decider<E, S>, "streams" | "query" | "begin" | "fold" | "failOnErased">;
/** What was decided. */
export interface Decision<S> {
    /** On which the decision is based. */
    state: S;
    /** The response to the append; undefined = there was nothing to do. */
    appended: api.Appended | undefined;
}
/** Returns the current state of an aggregate, and the position at which it was read. */
export declare function load<E extends AnyEvent, S>(cluster: Cluster, aggregate: Aggregate<E, S>, options: LoadOptions): Promise<{
    state: S;
    position: number;
}>;
/**
 * Reads, decides and appends, and starts again after a conflict. Only the conditions of an append validate a local read,
 * so any outcome for which the cluster has not evaluated them is confirmed by a linearizable read.
 */
export declare function decide<E extends AnyEvent, S>(cluster: Cluster, appends: Appends, decider: AnyDecider<E, S>): Promise<Decision<S>>;
/** Returns the state after `decider.decide`, which may have modified it, and the new events. */
export declare function runCommand<E extends AnyEvent, S>(decider: Pick<Decider<E, S>, "begin" | "decide">, state: S): Promise<[S, readonly NewEvent<E>[]]>;
