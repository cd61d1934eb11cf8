import type * as api from "./api.js";
import { type CallOptions } from "./endpoints.js";
import type { Found } from "./reading.js";
import { RemovalEndpoints } from "./removals.js";
/** Management of consumer groups and their parked (dead-lettered) events. */
export declare abstract class GroupEndpoints extends RemovalEndpoints {
    #private;
    /** Creates or updates a consumer group, such as `{ match: { category: "order" }, start: "beginning" }`. */
    defineGroup(name: string, definition: api.GroupDefinition, options?: CallOptions): Promise<api.Group>;
    /** Returns the definition and the backlog of a group. */
    group(name: string, options?: CallOptions): Promise<api.Group>;
    /** Lists all groups, ordered by name. */
    groups(options?: CallOptions): Found<api.Group>;
    /** Deletes a group and its progress. `NotFound` can also mean that a retried attempt deleted it. */
    deleteGroup(name: string, options?: CallOptions): Promise<void>;
    /** Stops deliveries. Workers can still acknowledge the events that they have. */
    pauseGroup(name: string, options?: CallOptions): Promise<api.Group>;
    /** Resumes the deliveries of a paused group. */
    resumeGroup(name: string, options?: CallOptions): Promise<api.Group>;
    /** Restarts a group after `{ position }` or from `{ time }`, once no event is in flight. It discards the parked events. */
    seekGroup(name: string, to: api.GroupSeek, options?: CallOptions): Promise<api.Group>;
    /** Lists the parked events of a group with their reasons, in log order. */
    parked(group: string, options?: CallOptions): Found<api.ParkedEvent>;
    /** Lists the events that are waiting for a retry, earliest first. */
    delayed(group: string, options?: CallOptions): Found<api.DelayedEvent>;
    /** Redelivers the parked events at these positions, or `"all"`. Returns their number. */
    retryParked(group: string, positions: readonly number[] | "all", options?: CallOptions): Promise<number>;
    /** Acknowledges the parked events at these positions, or `"all"`, without handling them. Returns their number. */
    dropParked(group: string, positions: readonly number[] | "all", options?: CallOptions): Promise<number>;
}
