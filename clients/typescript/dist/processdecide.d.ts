import type * as api from "./api.js";
import type { Cluster } from "./cluster.js";
import type { AnyDecider } from "./decider.js";
import { type AnyEvent, type Recorded } from "./events.js";
import { type Writes } from "./newtimer.js";
import type { Step } from "./processapi.js";
/** Reads and decides once. It also returns conditions that fail if the state is outdated, as a `local` one may already be. */
export type Evaluate = <E extends AnyEvent, S>(decider: AnyDecider<E, S>, local: boolean) => Promise<Writes & {
    conditions: api.Condition[];
}>;
/** Evaluates deciders against a cluster. */
export declare function evaluateIn(cluster: Cluster): Evaluate;
/** The response of `cairn process test` to a `select` request. */
export interface Selected {
    events: Recorded[];
    row?: unknown;
    conditions: api.Condition[];
}
/** Evaluates deciders against `cairn process test`. */
export declare function evaluateInTest(select: (what: object) => Promise<Selected>): Evaluate;
/** The callback of any step. That of a deciding step also adds the conditions of its events. */
export interface Attempt {
    (step: Step, conditions: api.Condition[]): unknown;
    /** True if the last call decided on a local read. */
    unconfirmed?: boolean;
}
/**
 * Returns the callback of a deciding step, which adds the decided events to the step and their conditions to `conditions`. Every call
 * but the first follows a conflict.
 */
export declare function deciding<E extends AnyEvent, S>(decider: AnyDecider<E, S>, evaluate: Evaluate): Attempt;
