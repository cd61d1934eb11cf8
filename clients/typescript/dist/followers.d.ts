import type { Cluster } from "./cluster.js";
/** Returns the subscriptions that share connections with this client, or undefined if connections are not limited. */
export declare function followersOf({ transport, settings }: Cluster): Followers | undefined;
/**
 * Coordinates the subscriptions of a web page. Over HTTP/1.1, a browser allows six connections per node, so a
 * subscription stays connected only if it is the only one. Otherwise subscriptions disconnect once they have caught up,
 * and share one long poll. When the log grows, each reconnects to check for its events.
 */
export declare class Followers {
    #private;
    get several(): boolean;
    join(letGo: () => void): void;
    leave(letGo: () => void): void;
    /** Acquires a connection slot, which is released when `closed` is aborted. */
    open(closed: AbortSignal): Promise<void>;
    /** Waits until there may be events after a position. `path` and `body` are those of the subscription's request. */
    growth(cluster: Cluster, path: string, after: number, body?: string): Promise<void>;
}
