import type { Cluster } from "./cluster.js";
/** Retries or drops parked events, as `path` specifies, and returns their number. */
export declare function resolveParked(cluster: Cluster, path: string, selected: readonly number[] | "all", signal: AbortSignal | undefined): Promise<number>;
