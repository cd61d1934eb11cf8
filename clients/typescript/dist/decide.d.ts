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
 * Reads, decides and appends, and starts again after a conflict. The first read may be local and therefore stale, which the append's
 * conditions detect. If they are not evaluated, as when there are no events, a linearizable read confirms the result.
 */
export declare function decide<E extends AnyEvent, S>(cluster: Cluster, appends: Appends, decider: AnyDecider<E, S>): Promise<Decision<S>>;
