import type * as api from "./api.js";
import type { CheckpointStore } from "./checkpoint.js";
import type { Cluster } from "./cluster.js";
import { type RowOf } from "./rows.js";
/** Options of `followRows`. */
export interface FollowRowsOptions {
    /** Selects only the rows whose keys begin with this. A checkpoint is valid only for the same prefix. */
    prefix?: string | undefined;
    /** Resumes after the `checkpoint` of an earlier batch, for applications that store it together with the rows. */
    after?: string | undefined;
    /** A file name, a localStorage key or a store. The checkpoint is saved when the loop asks for the next batch. */
    checkpoint?: string | CheckpointStore | undefined;
    /** The approximate maximum number of rows in a batch. */
    batchSize?: number | undefined;
    /** Called before a retry, if the cluster is unavailable or the projection is being built. By default, this is logged. */
    interrupted?: ((error: unknown) => void) | undefined;
    signal?: AbortSignal | undefined;
}
/** Changes to apply to a copy of a projection. */
export interface RowBatch<S> {
    /** Delete all rows of the copy, and its checkpoint, before applying this batch. */
    reset: boolean;
    /** Rows to insert or replace. */
    rows: RowOf<S>[];
    /** Keys of rows to delete. The copy may not contain all of them. */
    ended: string[];
    /** Set if the copy is consistent as of one position after this batch. Otherwise more batches follow immediately. */
    checkpoint: string | undefined;
}
export declare const retryPause = 250;
/** Yields the batches that keep a copy of a projection up to date, and retries through outages. */
export declare function followRows<S>(cluster: Cluster, projection: string, options: FollowRowsOptions, store: CheckpointStore | undefined): AsyncGenerator<RowBatch<S>, never, void>;
interface ChangesOptions extends Pick<FollowRowsOptions, "after" | "prefix" | "signal"> {
    limit: number | undefined;
    target?: string | undefined;
}
/** Requests the changes up to the position `target`. Without a target, it waits for a change. */
export declare function rowChanges(cluster: Cluster, projection: string, options: ChangesOptions): Promise<api.RowChanges>;
export {};
