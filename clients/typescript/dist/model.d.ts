import type * as api from "./api.js";
import type { Cluster } from "./cluster.js";
import { type NewEvent, type Recorded } from "./events.js";
import type { Parted } from "./history.js";
/** Events may have changed since they were read, so the state must be discarded. */
export declare class Stale extends Error {
}
/** How far a model has read. */
export interface Cursor {
    readonly place: Parted;
    readonly versions: ReadonlyMap<string, number>;
    readonly basis: string | undefined;
}
/** The events that a decision depends on. */
export declare class Model {
    #private;
    /** The position of the last read. */
    place: Parted;
    /** Reads skip the quorum round. */
    local: boolean;
    /** The state started from a cached state or from a local read. */
    provisional: boolean;
    /** Lets nodes check that the selection is unchanged since the last read. It is undefined before cluster version 9. */
    basis: string | undefined;
    /** The conditions on system streams that replace a missing basis. */
    system: readonly api.Condition[];
    readonly signal: AbortSignal | undefined;
    constructor(cluster: Cluster, streams: readonly string[], query: api.Query | undefined, signal: AbortSignal | undefined);
    get cursor(): Cursor;
    /** The stream of new events that specify none. */
    get first(): string | undefined;
    /** Makes the next read linearizable, and starts it at a cached cursor or at the first event. */
    reset(cached?: Cursor): void;
    /** Counts a stale read, and throws if there were too many. */
    countRestart(): void;
    /** Reports whether the conditions can never hold again once they have failed, so that a delayed append cannot commit. */
    get conflictIsFinal(): boolean;
    /** Returns the key of the queue for one of the streams, or else for the query. A stream name cannot contain NUL. */
    keyOf(stream?: string | undefined): string;
    /** Returns the key of a queue whose decisions would conflict with these events, if there is one. */
    contested(events: readonly NewEvent[]): string | undefined;
    /** Returns the conditions that the selection is unchanged since the last read. */
    conditions(): api.Condition[];
    /** Returns the events since the last call in log order, or throws `Stale`. All sources are read at the position of the first. */
    read(): Promise<Recorded[]>;
    /** Sets `system`, and reports whether the events that were read at `place` are still valid. */
    validateWithoutBasis(place: Parted): Promise<boolean>;
}
