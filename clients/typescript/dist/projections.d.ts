import type * as api from "./api.js";
import type { Cluster } from "./cluster.js";
import { type CallOptions } from "./endpoints.js";
/** Options of `defineProjection` and `registerSchema`. */
export interface DefineOptions extends CallOptions {
    /** Whether to wait until the definition is active. Default: true. */
    wait?: boolean | undefined;
    /** Accepts a definition that fails its dry run: a projection that fails on every event, or a schema that breaks guarded rows. */
    force?: boolean | undefined;
}
/** Options of `defineProjection`. */
export interface DefineProjectionOptions extends DefineOptions {
    /** Accepts that the rows permanently lose the contribution of deleted events. */
    dropDeleted?: boolean | undefined;
}
/** Options of `registerSchema`. */
export interface RegisterSchemaOptions extends DefineOptions {
    /**
     * The projections that may permanently lose the contribution of deleted events. If another one would, the node rejects
     * the schema with the code `drops-deleted`.
     */
    dropDeleted?: readonly string[] | undefined;
}
/** Options of `tryProjection`. */
export interface TryOptions extends CallOptions {
    /** Starts after this position. */
    after?: number | undefined;
    /** Select the rows to return. */
    prefix?: string | undefined;
    limit?: number | undefined;
    /** How long the node applies events, up to `"10s"`. Default: `"500ms"`. */
    duration?: string | undefined;
}
/** Implements `Client.tryProjection`. */
export declare function tryProjection(cluster: Cluster, definition: api.Definition, options: TryOptions): Promise<api.Attempt>;
/** Reports whether a schema version is active, and throws if it never will be. */
export declare function isActive(types: api.Types["types"], type: string, version: number): boolean;
/** Reports whether a release is active, and throws if it was abandoned. */
export declare function isReleased(status: api.ReleaseStatus): boolean;
/** Reports whether a generation is live, and throws if it never will be. */
export declare function isLive(status: api.Projection, generation: number): boolean;
