import type * as api from "./api.js";
import type { Cluster } from "./cluster.js";
import type { Place } from "./history.js";
import { type DeletedRows, type FailedRows, Found, FoundRows, type Page } from "./reading.js";
/** Selects the point in time and the consistency of a read of state. */
export interface StateOptions {
    atVersion?: number | undefined;
    atPosition?: Place | undefined;
    atTime?: Date | string | undefined;
    /** Waits until the node has this position. With `local`, pass `last_position` of an append to read your own write. */
    minPosition?: Place | undefined;
    /** Reads the node's own state without consulting the leader, so the result may be stale. */
    local?: boolean | undefined;
    signal?: AbortSignal | undefined;
}
/** Selects rows of a projection. */
export interface RowsOptions extends StateOptions {
    prefix?: string | undefined;
    /** Only keys after this one. Pass `next` of the previous page. */
    after?: string | undefined;
    /** A CEL expression over `key` and `state`, such as `state.total > 100`. */
    where?: string | undefined;
    /** Values that `where` can read as `params`. Use them for user input. */
    params?: Record<string, unknown> | undefined;
    /** Sorts by this index of the projection. It excludes `atPosition` and `atTime`. */
    index?: string | undefined;
    /** Values for leading fields of `index`. `null` selects only the rows in which the field is null or missing. */
    match?: Record<string, IndexValue | null> | undefined;
    /** Limits the first field of `index` that is not in `match`. */
    range?: Record<string, IndexRange> | undefined;
    /** Reverses the order of `index`. */
    descending?: boolean | undefined;
    limit?: number | undefined;
}
type IndexValue = string | number | bigint | boolean | Date;
type IndexRange = {
    [Bound in "gt" | "gte" | "lt" | "lte"]?: IndexValue | undefined;
} & {
    prefix?: string | undefined;
};
/** A row whose state has the type `S`. */
export type RowOf<S> = Omit<api.Row, "state"> & {
    state: S;
};
/** Options of `rowsPage`. */
export interface RowsPageOptions extends RowsOptions {
    /** Also counts the selected rows of all pages. */
    count?: boolean | undefined;
}
/** One page of rows. */
export interface RowsPage<S> {
    rows: RowOf<S>[];
    /** `after` for the next page; undefined on the last page. A short or empty page need not be the last. */
    next: string | undefined;
    /** The position of the read. Without `index`, pass it as `atPosition` to read further pages from the same snapshot. */
    asOf: number;
    generation: number;
    failed: FailedRows | undefined;
    deleted: DeletedRows | undefined;
    /** With the option `count`, the number of selected rows on all pages. */
    count?: number;
    /** There may be more rows than `count`, because the node stops counting at 10,000 rows or after one second. */
    countCapped?: boolean;
    /** A row with the prefix has stopped, so rows may be outdated, or missing from the page and from `count`. */
    hasStoppedRows?: boolean;
}
/** Implements `Client.row`. */
export declare function readRow<S>(cluster: Cluster, projection: string, key: string, options: StateOptions & {
    origins?: boolean;
}): Promise<Omit<api.RowState, "state"> & {
    state: S;
}>;
/** Implements `Client.rows`. */
export declare function listRows<S>(cluster: Cluster, projection: string, options: RowsOptions): FoundRows<RowOf<S>>;
/** Implements `Client.rowsPage`. */
export declare function rowsPage<S>(cluster: Cluster, projection: string, options: RowsPageOptions): Promise<RowsPage<S>>;
/** Implements `Client.rowHistory`. */
export declare function rowHistory(cluster: Cluster, projection: string, key: string, options: Pick<StateOptions, "minPosition" | "local" | "signal"> & {
    after?: Place;
}): Found<api.RowHistory["history"][number]>;
/** Implements `Client.streamState`. */
export declare function streamState<S>(cluster: Cluster, stream: string, options: StateOptions & {
    origins?: boolean;
}): Promise<Omit<api.StreamState, "state"> & {
    state: S;
}>;
/** Fetches all pages of rows. Without an index, they are as of the first page, and the caller must compare their generations. */
export declare function rowPages(cluster: Cluster, projection: string, options: RowsOptions): AsyncGenerator<Page<api.RowPage>, void, void>;
export {};
