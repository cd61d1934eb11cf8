import type * as api from "./api.js";
import { type CheckpointStore } from "./checkpoint.js";
import type { Cluster } from "./cluster.js";
import { type AnyEvent, type Filter, type Recorded } from "./events.js";
import { type Place } from "./history.js";
/** Options of `follow`. */
export interface FollowOptions extends Filter {
    /** Subscribes to one stream, which need not exist yet. It cannot be combined with another filter. */
    stream?: string | undefined;
    /** Only events that match this query, as in `query`. It cannot be combined with another filter. */
    query?: readonly api.QueryItem[] | api.Query | undefined;
    /** Starts at this version of `stream`, such as `version + 1` of an earlier read. */
    from?: number | undefined;
    /** Starts after this position. Default: at the first event. */
    after?: Place | undefined;
    /**
     * Saves progress and resumes from it: a file name, a localStorage key in browsers, or your own store. An event counts
     * as processed when the loop requests the next, so events can be redelivered after `break`, an exception or a crash.
     */
    checkpoint?: string | CheckpointStore | undefined;
    /** Aborting it makes the loop throw the signal's reason. */
    signal?: AbortSignal | undefined;
    /** Called when the connection is lost, before the next node is tried. By default, outages over 10 s are logged. */
    interrupted?: ((error: unknown) => void) | undefined;
    /** Yields events as stored, without upcasting. */
    raw?: boolean | undefined;
}
/** Yields each event once and in order, reconnecting as needed. */
export declare function follow<E extends AnyEvent>(cluster: Cluster, options: FollowOptions, store?: CheckpointStore): AsyncGenerator<Recorded<E>, never, void>;
