import type * as api from "./api.js";
import type { Cluster } from "./cluster.js";
/**
 * Batches appends when a multiplexed connection is unavailable. Appends made while one batch is in flight form the
 * next.
 */
export declare class Batches {
    #private;
    constructor(cluster: Cluster, node: string);
    fits(node: string, log: string): boolean;
    /** Queues an append, given as its JSON request body, and waits for its response. */
    send(body: string): Promise<api.Appended>;
}
