import type { CallOptions } from "./endpoints.js";
import type { GroupEndpoints } from "./groups.js";
/** The status of an unfinished process. */
export interface ProcessStatus {
    /** A process is `sleeping` in any wait. */
    state: "parked" | "retrying" | "sleeping" | "running";
    /** Why the process is parked or retrying. */
    reason: string;
    /** Its consumer group delivers no events until it is resumed. */
    paused: boolean;
}
/** Derives the status from the consumer group first, because the projection does not show failures. */
export declare function processStatus(client: GroupEndpoints, name: string, tag: string, options: CallOptions): Promise<ProcessStatus>;
