import type { Aggregate } from "./aggregate.js";
import type * as api from "./api.js";
import type { StateFactory } from "./begin.js";
import type { AnyEvent, NewEvent, Recorded } from "./events.js";
import type { TimerChange } from "./newtimer.js";
import type { Delivery } from "./settling.js";
/**
 * A command handler whose state `S` is folded from events. `B` is the type of `begin`, so a decider with a factory is a
 * `Decider<E, S, () => S>`. `T` is `TimerChange` if `decide` also sets or cancels timers.
 */
export interface Decider<E extends AnyEvent, S, B = S, T = never> {
    /** Selects all events of these streams, which need not exist. The first one is the default stream of new events. */
    streams?: readonly string[];
    /** Also selects the events that match any item. `{ items, streams }` and `{ items, category }` restrict the search. */
    query?: readonly api.QueryItem[] | api.Query;
    /**
     * Creates the state before the first event: a function without side effects, such as `() => ({ balance: 0 })`, or a class.
     *
     * Any other value is itself the initial state, which decisions then share. Do not modify it, or a resulting state, outside
     * the callbacks. If a callback modifies its plain objects, arrays, maps, sets or dates, the decision continues with copies,
     * and the originals are restored. That does not protect class instances, and throws if async callbacks overlap.
     */
    begin: B;
    /** Returns the state after an event. It may modify the state in place. */
    fold: (state: S, event: Recorded<E>) => S | Promise<S>;
    /** Throws `Erased` if a selected event was erased. By default, `fold` receives it with `erased` set and null as its data. */
    failOnErased?: boolean;
    /**
     * Returns the events to append, or [] if there is nothing to do. It may be called several times, so it must have no side
     * effects. If it modifies the state, a retry reads and folds all events again. It must not modify `#private` fields, because
     * that cannot be detected.
     *
     * Beside at least one event, it may return `{ timer }` and `{ cancelTimer }`, which commit atomically with the events.
     */
    decide: (state: S) => Decided<E, T> | Promise<Decided<E, T>>;
    /** The maximum number of attempts if appends conflict. Default: 30, and more until `retryFor` has elapsed. */
    tries?: number;
    /** Consumer group deliveries to acknowledge atomically with the append. A `work` handler receives its delivery. */
    settles?: readonly Delivery[];
    /**
     * Makes every read linearizable. By default the first read is local, which saves a quorum round, so the callbacks may
     * first see a state that lacks recent writes of other clients, but nothing that this client has written or read. The
     * outcome is never based on such a state. `row`, `settles` and `tries: 1` imply this option.
     */
    linearizable?: boolean;
    /** Aborting it makes the call throw the signal's reason. An append that was already sent may still commit. */
    signal?: AbortSignal;
}
/** A decision whose state an aggregate folds and caches. */
export interface AggregateDecider<E extends AnyEvent, S, T = never> extends Omit<Decider<E, S, S, T>, "begin" | "fold"> {
    aggregate: Aggregate<E, S>;
}
/** A row of a projection that is keyed by stream. */
export interface RowKey {
    projection: string;
    key: string;
}
/** A decision whose state is a row, or the projection's `init` if there is no such row. */
export interface RowDecider<E extends AnyEvent, S, T = never> extends Omit<Decider<E, S, S, T>, keyof DecisionModel<E, S>> {
    /** The projection must be keyed by stream. The decision depends on that stream, and throws `RowStopped` if the row has failed. */
    row: RowKey;
}
export type AnyDecider<E extends AnyEvent, S> = Decider<E, S, S | StateFactory<S>, TimerChange> | AggregateDecider<E, S, TimerChange> | RowDecider<E, S, TimerChange>;
/** Selects the events that `load` folds. */
export type LoadOptions = Pick<Decider<AnyEvent, unknown>, "streams" | "query" | "failOnErased" | "signal">;
/** The result of `load`. */
export interface Loaded<S> {
    state: S;
    /** The log position at which the state was read. */
    position: number;
    /**
     * Identifies the selection and the moment at which it was loaded. Pass it to `append` as `decidedOn`, or to `missed`. It
     * contains no event data and grants no permission. Any client of the cluster can use it, in any process or language.
     */
    read: string;
}
/** The result of `missed`. */
export interface Missed<E extends AnyEvent = AnyEvent> {
    /** The selected events that were appended since the earlier read, in log order. */
    events: Recorded<E>[];
    /** The earlier read, continued to include them. */
    read: string;
}
/**
 * The part of a decider that selects events and folds them into a state. Several commands can share it. `B` is the type of
 * `begin`, as in `DecisionModel<E, S, () => S>`.
 */
export type DecisionModel<E extends AnyEvent, S, B = S> = Pick<Decider<E, S, B>, "streams" | "query" | "begin" | "fold" | "failOnErased">;
export type AnyModel<E extends AnyEvent, S> = DecisionModel<E, S, S | StateFactory<S>> | Omit<AggregateDecider<E, S>, "decide">;
/** The result of `decide`. */
export interface Decision<S> {
    /** The state on which the decision was based. */
    state: S;
    /** The response to the append, or undefined if the decision had no events. */
    appended: api.Appended | undefined;
    /** A position that includes the events that were read and any that were appended. Use it as `minPosition` to read your writes. */
    position: number;
}
/**
 * The result of a command. `E` is inferred only from the first alternative, because within a union with `T`, TypeScript
 * would infer one member of `E` instead of all.
 */
type Decided<E extends AnyEvent, T> = readonly NewEvent<E>[] | readonly (NoInfer<NewEvent<E>> | T)[];
export {};
