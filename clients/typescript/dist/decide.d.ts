import { Aggregate } from "./aggregate.js";
import type { Appends } from "./appends.js";
import type { Cluster } from "./cluster.js";
import type { AnyDecider, Decision, LoadOptions } from "./decider.js";
import type { AnyEvent } from "./events.js";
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
