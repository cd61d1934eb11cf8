import type * as api from "./api.js";
import type { Cluster } from "./cluster.js";
import type { AnyDecider } from "./decider.js";
import { type AnyEvent, type Recorded } from "./events.js";
import { type Writes } from "./newtimer.js";
import type { Step } from "./processapi.js";
/** Reads linearizably and decides once. It also returns conditions that fail once the state is outdated. */
export type Evaluate = <E extends AnyEvent, S>(decider: AnyDecider<E, S>) => Promise<Writes & {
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
/**
 * Returns the callback of a deciding step, which adds the decided events to the step and their conditions to `conditions`. Every call
 * but the first follows a conflict.
 */
export declare function deciding<E extends AnyEvent, S>(decider: AnyDecider<E, S>, evaluate: Evaluate): (step: Step, conditions: api.Condition[]) => Promise<boolean>;
