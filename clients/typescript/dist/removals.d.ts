import type * as api from "./api.js";
import type { Call } from "./call.js";
import type { Cluster } from "./cluster.js";
import { type CallOptions } from "./endpoints.js";
/** Options of `delete` and `planDeletion`. */
export interface DeleteOptions extends CallOptions {
    /** Deletes only the versions below this one. Prefer `truncate`, because an undefined value here deletes the whole stream. */
    before?: number | undefined;
    /** The expected version of the stream. If it differs, the call throws `ConditionFailed`. */
    version?: number | undefined;
}
/** Options of `deleteStreams`. */
export interface DeleteStreamsOptions extends CallOptions {
    /** Only reports what would be deleted. */
    dryRun?: boolean | undefined;
}
/** Options of `truncate`. */
export interface TruncateOptions extends DeleteOptions {
    /** The first version to keep. */
    before: number;
}
/** Options of `planErasure` and `erase`. */
export interface PlanErasureOptions extends CallOptions {
    /** Also ends the processes that the selected events started, without compensation, and erases their streams. */
    endProcesses?: boolean | undefined;
}
/** Options of `erase`. */
export interface EraseOptions extends PlanErasureOptions {
    /**
     * Waits until the payloads are gone from the files of all nodes and the archive, which requires every node to be up. The
     * call then throws `ErasureIncomplete` if selected events, timers or processes remain, or if a retention lock keeps the data.
     */
    wait?: boolean | undefined;
    /** An idempotency key, for repeating the call after a restart. Default: a random one. */
    key?: string | undefined;
}
/** Implements `Client.delete`. */
export declare function deleteStream(cluster: Cluster, stream: string, options: DeleteOptions): Promise<api.Deletion>;
/** Implements `Client.deleteStreams`. */
export declare function deleteStreams(cluster: Cluster, prefix: string, options: DeleteStreamsOptions): Promise<api.PrefixDeletion>;
/** Implements `Client.truncate`. */
export declare function truncate(cluster: Cluster, stream: string, options: TruncateOptions): Promise<api.Deletion>;
/** Implements `Client.planErasure`. */
export declare function planErasure(cluster: Cluster, request: api.ErasureRequest, options: PlanErasureOptions): Promise<api.ErasurePlan>;
/** Omits `end_processes` unless it is set, because nodes up to release 0.5 reject the field. */
export declare function erasureBody({ end_processes, ...rest }: api.ErasureRequest, options: PlanErasureOptions): api.ErasureRequest;
/** Adds advice to the error with which an older node rejects `end_processes`. */
export declare function explainEndProcesses(error: unknown): never;
export declare function deleteCall(stream: string, options: DeleteOptions, dryRun: boolean): Call;
