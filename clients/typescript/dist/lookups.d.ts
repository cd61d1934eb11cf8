import type * as api from "./api.js";
import type { Call } from "./call.js";
import type { Cluster } from "./cluster.js";
import { type CallOptions } from "./endpoints.js";
import { type Filter, type ReadOptions } from "./events.js";
import { type Found } from "./reading.js";
/** Options for reading a single event. */
export type LookupOptions = Pick<ReadOptions, "minPosition" | "local" | "raw" | "signal">;
/** Options for listing names. */
export interface ListOptions extends CallOptions {
    prefix?: string | undefined;
}
/** Selects the events to count, and the buckets of the histogram. */
export interface CountOptions extends Filter {
    fromTime?: Date | string | undefined;
    toTime?: Date | string | undefined;
    /** The number of time buckets. Default: 1. */
    parts?: number | undefined;
    signal?: AbortSignal | undefined;
}
/** Reads the event at `path`. `position` is its position, if the path contains that. */
export declare function readEvent<T>(cluster: Cluster, path: string, options?: LookupOptions, position?: number): Promise<T>;
/** Implements `Client.eventChanges`. */
export declare function eventChanges(cluster: Cluster, position: number, options?: CallOptions): Promise<Omit<api.Effects, "next">>;
/** Implements `Client.head`. */
export declare function streamVersion(cluster: Cluster, stream: string, options?: CallOptions): Promise<number>;
/** Implements `Client.streams`. */
export declare function listStreams(cluster: Cluster, options: ListOptions): Found<api.StreamPage["streams"][number]>;
/** Implements `Client.names`. */
export declare function listNames(cluster: Cluster, kind: "type" | "tag" | "category", options: ListOptions): Found<api.Names["names"][number]>;
/** Implements `Client.count`. */
export declare function countEvents(cluster: Cluster, options: CountOptions): Promise<api.Counts>;
export declare function eventCall(path: string, position: number, signal: AbortSignal | undefined): Call;
