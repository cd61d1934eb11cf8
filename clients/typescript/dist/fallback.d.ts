import type * as api from "./api.js";
import type { Cluster } from "./cluster.js";
import type { Parted } from "./history.js";
/** The request that reads a stream or a query. */
export interface Source {
    path: string;
    body?: object;
}
/**
 * Returns append conditions that fail after any further erasure, deletion or schema change, or undefined if one has already affected
 * the sources since `place`. It fetches the system streams' versions first, so that a concurrent change is not missed. The list is
 * empty with nodes before release 0.6, or if the token may not read the first source.
 */
export declare function systemConditions(cluster: Cluster, sources: readonly Source[], place: Parted, signal: AbortSignal | undefined): Promise<api.Condition[] | undefined>;
