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
    /** `begin`, if it is a value rather than a factory. Other decisions may use the same objects. */
    readonly shared: S | undefined;
    /** Reports whether a class instance in `shared` was modified, which makes a restart impossible. */
    readonly beginIsLost: () => boolean;
    readonly guard: Guard;
    constructor(model: AnyModel<E, S>);
    /** Reports whether a restart is possible whatever the callbacks modify. */
    get restartable(): boolean;
    /** Starts or restarts from a cached state, or from the initial one. */
    start(cached?: Snapshot<S>): void;
    apply(events: readonly Recorded[]): Promise<void>;
}
/** Returns the state after `decide`, which may have modified it, and the new events. It leaves `shared` unchanged. */
export declare function runCommand<E extends AnyEvent, S>(decide: Decider<E, S>["decide"], { state, shared, guard }: {
    state: S;
    shared?: S | undefined;
    guard?: Guard;
}): Promise<[S, readonly NewEvent<E>[]]>;
