import type * as api from "./api.js";
import type { Call } from "./call.js";
import type { Cluster } from "./cluster.js";
/**
 * Sends a request about one timer. The ID contains a slash, which many proxies decode or reject in a path, so it goes into
 * the query. Nodes up to release 0.7 accept it only in the path.
 */
export declare function sendToTimer(cluster: Cluster, id: string, call: Omit<Call, "path">): Promise<api.Timer>;
