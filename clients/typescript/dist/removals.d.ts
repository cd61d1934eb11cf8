import type * as api from "./api.js";
import { type CallOptions } from "./endpoints.js";
import { SchemaEndpoints } from "./schemas.js";
/** Options of `delete` and `planDeletion`. */
export interface DeleteOptions extends CallOptions {
    /** Deletes only the versions below this one. Prefer `truncate`, because an undefined value here deletes the whole stream. */
    before?: number | undefined;
    /** The expected version of the stream. If it differs, the call throws `ConditionFailed`. */
    version?: number | undefined;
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
/** Deletion and expiry of streams, and erasure of payloads. */
export declare abstract class RemovalEndpoints extends SchemaEndpoints {
    /** Permanently deletes a stream. Use `truncate` to delete only its oldest events. */
    delete(stream: string, options?: DeleteOptions): Promise<api.Deletion>;
    /** Permanently deletes the events of a stream whose versions are below `before`. */
    truncate(stream: string, options: TruncateOptions): Promise<api.Deletion>;
    /** Reports what `delete` or `truncate` would remove. It changes nothing. */
    planDeletion(stream: string, options?: DeleteOptions): Promise<api.DeletionPlan>;
    /**
     * Deletes each stream of a category a duration after its last event, such as `"30d"`. `null` removes the rule. It requires
     * admin permission.
     */
    expire(category: string, after: string, options?: CallOptions): Promise<api.ExpiryRule>;
    expire(category: string, after: null, options?: CallOptions): Promise<undefined>;
    /** Reports how many streams an expiry rule would delete now. It changes nothing. */
    planExpiry(category: string, after: string, options?: CallOptions): Promise<api.ExpiryRule>;
    /** Returns all expiry rules. */
    expiry(options?: CallOptions): Promise<api.Expiry>;
    /**
     * Permanently erases the data and metadata of the selected events. Stream names, types, ids, tags and `reason` remain in
     * the log, so they must not contain personal data.
     */
    erase(request: api.ErasureRequest, options?: EraseOptions): Promise<api.Erasure>;
    /** Reports what `erase` would erase, and the affected projections, groups and processes. It changes nothing. */
    planErasure(request: api.ErasureRequest, options?: PlanErasureOptions): Promise<api.ErasurePlan>;
    /** Returns an erasure with the progress of each node. */
    erasure(id: string, options?: CallOptions): Promise<api.Erasure>;
    /** Returns all erasures, oldest first, without their progress. */
    erasures(options?: CallOptions): Promise<api.Erasure[]>;
}
