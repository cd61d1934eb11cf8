import type { Aggregate } from "./aggregate.js";
import { type Guard } from "./begin.js";
import type { AnyModel, Decider } from "./decider.js";
import type { AnyEvent, NewEvent, Recorded } from "./events.js";
import { type Snapshot } from "./snapshot.js";
/** The state of one decision while events are applied to it. It does no I/O, so the test kit uses it too. */
export declare class Fold<E extends AnyEvent, S> {
    #private;
    state: S;
    /** The state after the last call of `apply`, if it belongs to an aggregate and can be cached. */
    snapshot: Snapshot<S> | undefined;
    readonly aggregate: Aggregate<E, S> | undefined;
    /** The initial state, if the application passed a value rather than a factory. Other `decide` calls may share its objects. */
    readonly shared: S | undefined;
    /** Reports whether a callback has modified a class instance in the initial state, which then cannot be used for a retry. */
    readonly beginIsLost: () => boolean;
    readonly guard: Guard;
    constructor(model: AnyModel<E, S>);
    /** Whether the initial state can always be recovered for a retry, because it shares no class instances. */
    get restartable(): boolean;
    /** Starts or restarts from a cached state, or from the initial one. */
    start(cached?: Snapshot<S>): void;
    apply(events: readonly Recorded[]): Promise<void>;
}
/** Calls `decide`, and returns the possibly modified state and the new events. It undoes changes to the shared initial state. */
export declare function runCommand<E extends AnyEvent, S, T = never>(decide: Decider<E, S, S, T>["decide"], { state, shared, guard }: {
    state: S;
    shared?: S | undefined;
    guard?: Guard;
}): Promise<[S, readonly (NewEvent<E> | T)[]]>;
