import type { CallOptions } from "./endpoints.js";
import type { GroupEndpoints } from "./groups.js";
/** The status of an unfinished process. */
export interface ProcessStatus {
    /** A process is `sleeping` in any wait. */
    state: "parked" | "retrying" | "sleeping" | "running";
    /** Why the process is parked or retrying. */
    reason: string;
    /** True if the process's consumer group is paused, so that the process receives no events. */
    paused: boolean;
}
/** Returns a process's status. It checks the consumer group first, because only that shows parked and retried events. */
export declare function processStatus(client: GroupEndpoints, name: string, tag: string, options: CallOptions): Promise<ProcessStatus>;
