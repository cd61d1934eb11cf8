import type * as api from "./api.js";
import type { Cluster } from "./cluster.js";
import { type NewEvent, type Recorded } from "./events.js";
import { type Parted } from "./history.js";
/** Events may have changed since they were read, so the state must be discarded. */
export declare class Stale extends Error {
}
/** The point up to which events have been read, from which a later `decide` call can continue. */
export interface Cursor {
    readonly place: Parted;
    readonly versions: ReadonlyMap<string, number>;
    readonly basis: string | undefined;
}
/** Reads the events that a `decide` call selects, and builds the append conditions that detect changes to them. */
export declare class Model {
    #private;
    /** The position of the last read. */
    place: Parted;
    /** If true, a node serves reads without confirming with a quorum that it is up to date, so they may be stale. */
    local: boolean;
    /** True if no decision depends on the state, so that session reads may serve it. */
    inSession: boolean;
    /** True if the state may be outdated, because it started from the cache or from a local read. */
    provisional: boolean;
    /** A token from the last read, with which nodes check that the selected events are unchanged. It requires cluster version 9. */
    basis: string | undefined;
    /** Append conditions that detect erasures, deletions and schema changes on clusters that are too old to return `basis`. */
    system: readonly api.Condition[];
    readonly signal: AbortSignal | undefined;
    constructor(cluster: Cluster, streams: readonly string[], query: api.Query | undefined, signal: AbortSignal | undefined);
    /** Returns a model that continues the result of `encode`. */
    static continuing(cluster: Cluster, read: string, signal: AbortSignal | undefined): Model;
    /** Returns the last read as a string. */
    encode(): string;
    /** The value of `meta.decided_on`. */
    get selection(): object;
    get cursor(): Cursor;
    /** The first selected stream, which is the default stream for new events. */
    get first(): string | undefined;
    /** Makes the next read linearizable, and starts it at a cached cursor or at the first event. */
    reset(cached?: Cursor): void;
    /** Counts a stale read, and throws if there were too many. */
    countRestart(): void;
    /** Whether a failed append condition is sure to keep failing, so that an earlier attempt still in flight cannot commit. */
    get conflictIsFinal(): boolean;
    /** Returns the key under which competing `decide` calls queue: a stream name, or NUL (invalid in names) followed by the query. */
    keyOf(stream?: string | undefined): string;
    /** Returns the key of a queue of this client's `decide` calls that appending these events would conflict with, if any. */
    contested(events: readonly NewEvent[]): string | undefined;
    /** Returns the conditions that the selection is unchanged since the last read. */
    conditions(): api.Condition[];
    /** Returns the events since the last call in log order, or throws `Stale`. All streams and the query are read at one position. */
    read(): Promise<Recorded[]>;
    /** For clusters before version 9: reports whether the events read at `place` are still valid, and sets the `system` conditions. */
    validateWithoutBasis(place: Parted): Promise<boolean>;
}
