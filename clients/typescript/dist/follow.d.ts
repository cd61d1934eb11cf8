import type * as api from "./api.js";
import { type CheckpointStore } from "./checkpoint.js";
import type { Cluster } from "./cluster.js";
import { type AnyEvent, type Filter, type Recorded } from "./events.js";
import { type Place } from "./history.js";
/** Which events to follow, and from where. */
export interface FollowOptions extends Filter {
    /** Only this stream, which need not exist yet. No other filter is possible then. */
    stream?: string | undefined;
    /** Only events that match this query, as in `query`. It cannot be combined with another filter. */
    query?: readonly api.QueryItem[] | api.Query | undefined;
    /** Begin with this version of `stream`, such as `version + 1` of what you have read. */
    from?: number | undefined;
    /** Begin after this position. Left out: with the first event. */
    after?: Place | undefined;
    /**
     * Go on where an earlier loop ended: a file, in browsers an entry of localStorage, or a store of
     * your own. An event counts as done when the loop asks for the next one. After `break`, an
     * exception or a crash the last event comes again.
     */
    checkpoint?: string | CheckpointStore | undefined;
    /** Ends the loop with an exception: the reason of the signal. */
    signal?: AbortSignal | undefined;
    /** Called when the connection is lost, before the next node is tried. By default, outages over 10 s are logged. */
    interrupted?: ((error: unknown) => void) | undefined;
    /** Events as they are stored, not in the form of the newest schema. */
    raw?: boolean | undefined;
}
/**
 * Yields events as they are appended, each once and in order, over as many connections as that
 * takes.
 */
export declare function follow<E extends AnyEvent>(cluster: Cluster, options: FollowOptions, store?: CheckpointStore): AsyncGenerator<Recorded<E>, never, void>;
