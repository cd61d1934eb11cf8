import type { Cluster } from "./cluster.js";
/** Returns the loops that share connections with those of this client; undefined = it has enough connections. */
export declare function followersOf({ transport, settings }: Cluster): Followers | undefined;
/**
 * The follow loops of a web page. Over HTTP/1.1 a browser has six connections to a node. So a loop
 * keeps its stream open only while it is alone. Several loops close theirs when they have
 * everything, and share one request that lasts until the log grows. Then each opens its stream
 * again, to see whether there is something for it.
 */
export declare class Followers {
    #private;
    get several(): boolean;
    join(letGo: () => void): void;
    leave(letGo: () => void): void;
    /** Waits until a loop may open its stream. `closed` ends with the stream. */
    open(closed: AbortSignal): Promise<void>;
    /**
     * Waits until there may be events after a position, up to which a loop has everything. `path` and
     * `body` are those of its stream.
     */
    growth(cluster: Cluster, path: string, after: number, body?: string): Promise<void>;
}
