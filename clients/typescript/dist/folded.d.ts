import type * as api from "./api.js";
import type { Cluster } from "./cluster.js";
import type { AnyModel, LoadOptions } from "./decider.js";
import { type AnyEvent } from "./events.js";
import { Fold } from "./fold.js";
import { Model } from "./model.js";
/** The state of one decision, and the append conditions that validate it. */
export interface StateSource<S> {
    readonly held: {
        state: S;
        shared?: S | undefined;
    };
    /** True if the `decide` callback has modified the state, which must then be rebuilt from the events before a retry. */
    modified: boolean;
    readonly model: Model;
    /** The value of `meta.decided_on`, if the client records decisions. It has no position, so every attempt records the same. */
    readonly record: object | undefined;
    /** Brings the state up to date, and reports whether it changed. `needed` means that the caller uses it even if it did not. */
    refresh(needed: boolean): Promise<boolean>;
    conditions(): api.Condition[];
}
/** Supplies the state for `decide` by reading events and applying the application's `fold` function to them. */
export declare class Folded<E extends AnyEvent, S> implements StateSource<S> {
    #private;
    readonly held: Fold<E, S>;
    modified: boolean;
    readonly model: Model;
    readonly record: object | undefined;
    constructor(cluster: Cluster, given: AnyModel<E, S> & LoadOptions, local: boolean);
    refresh(needed: boolean): Promise<boolean>;
    conditions(): api.Condition[];
}
