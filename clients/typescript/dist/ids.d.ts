import type * as api from "./api.js";
import type { Cluster } from "./cluster.js";
import type { NewEvent } from "./events.js";
/**
 * Returns a deterministic ID for an event that is appended in reaction to `event`. `name` identifies the reaction, and
 * `n` numbers its events from 0.
 *
 * All clients derive the same ID from the same arguments, so repeating a reaction in the same stream stores its event
 * only once.
 */
export declare function reactionId(event: {
    stream: string;
    id: string;
}, name: string, n?: number): Promise<string>;
/** Checks each event's type, and fills in its default stream, pinned schema version and trace context, and its ID if `ids` is true. */
export declare function complete({ settings: { schemas, pinned }, nodes }: Cluster, events: readonly NewEvent[], stream: string | undefined, ids: boolean): api.NewStreamEvent[];
