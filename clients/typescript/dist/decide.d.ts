import { Aggregate } from "./aggregate.js";
import type { Appends } from "./appends.js";
import type { Cluster } from "./cluster.js";
import type { AnyDecider, Decision, Loaded, LoadOptions, Missed } from "./decider.js";
import type { CallOptions } from "./endpoints.js";
import type { AnyEvent } from "./events.js";
import { type StateSource } from "./folded.js";
import { type Writes } from "./newtimer.js";
/** Returns the current state of an aggregate, and the position at which it was read. */
export declare function load<E extends AnyEvent, S>(cluster: Cluster, aggregate: Aggregate<E, S>, options: LoadOptions): Promise<Loaded<S>>;
/** Returns the selected events that were appended since a read. */
export declare function missed<E extends AnyEvent>(cluster: Cluster, read: string, options: CallOptions): Promise<Missed<E>>;
export declare function sourceOf<E extends AnyEvent, S>(cluster: Cluster, decider: AnyDecider<E, S>): StateSource<S>;
/** The events and timers of a decision, or why the command is rejected. */
interface Outcome extends Writes {
    refusal?: unknown;
}
export declare function outcomeOf<E extends AnyEvent, S>(decider: AnyDecider<E, S>, source: StateSource<S>): Promise<Outcome>;
/**
 * Reads, decides and appends, and starts again after a conflict. The first read may be local and therefore stale, which the append's
 * conditions detect. If they are not evaluated, as when there are no events, a linearizable read confirms the result.
 */
export declare function decide<E extends AnyEvent, S>(cluster: Cluster, appends: Appends, decider: AnyDecider<E, S>): Promise<Decision<S>>;
export {};
