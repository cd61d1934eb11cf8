import type * as api from "./api.js";
import { type CallOptions } from "./endpoints.js";
import { RowEndpoints } from "./rows.js";
/** Options of `defineProjection` and `registerSchema`. */
export interface DefineOptions extends CallOptions {
    /** Whether to wait until the definition is active. Default: true. */
    wait?: boolean | undefined;
    /** Accepts a definition that fails its dry run: a projection that fails on every event, or a schema that breaks guarded rows. */
    force?: boolean | undefined;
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
/** Definition and status of projections. */
export declare abstract class ProjectionEndpoints extends RowEndpoints {
    /**
     * Creates or updates a projection, and waits until it is live. It is idempotent. An invalid one throws `BadDefinition`.
     *
     * Changing a definition, even the spacing of an expression, rebuilds the rows without deleted events. Totals lose their
     * contribution, and reverting does not restore it. The result's `trial.deleted` is an upper bound on the number of such
     * events. To see it beforehand, run `cairn apply --dry-run`.
     */
    defineProjection(name: string, definition: api.Definition, options?: DefineOptions): Promise<api.Defined>;
    /**
     * Waits until a generation (one build) of a projection serves reads and enforces its guards. It throws a `CairnError` with
     * the code `not-live` if the generation was replaced, or if an event blocks it.
     */
    waitLive(name: string, generation: number, options?: CallOptions): Promise<void>;
    /** Applies a definition to stored events for a limited time and returns the first rows. It stores nothing. */
    tryProjection(definition: api.Definition, options?: TryOptions): Promise<api.Attempt>;
    /** Returns the definition and the status of a projection. */
    projection(name: string, options?: CallOptions): Promise<api.Projection>;
    /** Returns all projections, ordered by name. */
    projections(options?: CallOptions): Promise<api.Projection[]>;
    /** Deletes a projection with its rows and guards. `NotFound` can also mean that a retried attempt deleted it. */
    deleteProjection(name: string, options?: CallOptions): Promise<void>;
}
