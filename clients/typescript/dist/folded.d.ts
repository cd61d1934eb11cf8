import type * as api from "./api.js";
import type { Cluster } from "./cluster.js";
import type { AggregateDecider, Decider, DecisionModel } from "./decide.js";
import { type AnyEvent, type Recorded } from "./events.js";
import { Model } from "./model.js";
/** The state of one decision, and the append conditions that validate it. */
export interface StateSource<S> {
    state: S;
    /** `decide` has modified the state, so it is no longer the fold of the events. */
    modified: boolean;
    readonly model: Model;
    /** Brings the state up to date, and reports whether it changed. `needed` means that `decide` runs in any case. */
    refresh(needed: boolean): Promise<boolean>;
    conditions(): api.Condition[];
}
/** A state that the client folds from events. */
export declare class Folded<E extends AnyEvent, S> implements StateSource<S> {
    #private;
    state: S;
    modified: boolean;
    readonly model: Model;
    constructor(cluster: Cluster, given: Decider<E, S> | Omit<AggregateDecider<E, S>, "decide">, local: boolean);
    refresh(needed: boolean): Promise<boolean>;
    conditions(): api.Condition[];
}
/** Reports whether a decider has its own fold. */
export declare function hasFold<E extends AnyEvent, S>(decider: object): decider is Decider<E, S>;
/** Returns the state after the events, without modifying `decider.begin`. */
export declare function foldEvents<E extends AnyEvent, S>(decider: DecisionModel<E, S>, from: S, events: readonly Recorded[]): Promise<S>;
