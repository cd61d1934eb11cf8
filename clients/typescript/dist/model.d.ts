import type * as api from "./api.js";
import type { Cluster } from "./cluster.js";
import { type NewEvent, type Recorded } from "./events.js";
import type { Parted } from "./history.js";
/** The system streams that change how earlier events are read, in the order of Cairn-System-Versions. */
export declare const rewriting: readonly string[];
/** Events may have changed since they were read, so the state must be discarded. */
export declare class Rewritten extends Error {
}
/** How far a model has read. */
export interface Cursor {
    readonly place: Parted;
    readonly versions: ReadonlyMap<string, number>;
}
/** The events that a decision depends on. */
export declare class Model {
    #private;
    /** Everything up to here was read. */
    place: Parted;
    /** Reads skip the quorum round. */
    local: boolean;
    /** The state started from a cached state or from a local read. */
    provisional: boolean;
    /** A node did not report whether events were rewritten, so the state must not be cached. */
    unchecked: boolean;
    readonly signal: AbortSignal | undefined;
    constructor(cluster: Cluster, streams: readonly string[], query: api.Query | undefined, signal: AbortSignal | undefined);
    get cursor(): Cursor;
    /** The stream of new events that specify none. */
    get first(): string | undefined;
    /** Makes the next read linearizable, and starts it at a cached cursor or at the first event. */
    reset(cached?: Cursor): void;
    /** Reports whether an append is likely to be able to validate a local read. */
    mayReadLocally(): boolean;
    /** Returns the key of the queue for one of the streams, or else for the query. No stream has a name like that. */
    keyOf(stream?: string | undefined): string;
    /** Returns the key of a queue whose decisions would lose against these events, if there is one. */
    contested(events: readonly NewEvent[]): string | undefined;
    /** Requires that none of the events was added since the last read. */
    conditions(): api.Condition[];
    /**
     * Returns the events that are new since the last call, in their order. All reads are as of the
     * same position: that of the first.
     */
    read(): Promise<Recorded[]>;
}
