import type { Call } from "./call.js";
import type { Cluster } from "./cluster.js";
/** Options of `request`. */
export interface RequestOptions {
    /**
     * How long a node may stay silent in one attempt, in milliseconds. Default: `attemptTimeout` for a GET and 35 s for other
     * methods, plus the `wait`, `timeout` and `during` parameters of the URL.
     */
    timeout?: number | undefined;
    headers?: Readonly<Record<string, string>> | undefined;
    signal?: AbortSignal | undefined;
}
/** Returns the call for a request that the application has composed itself. */
export declare function rawCall(cluster: Cluster, method: string, path: string, body: unknown, options: RequestOptions): Call;
