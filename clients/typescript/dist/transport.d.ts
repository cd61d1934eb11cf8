/** A request to one node. */
export interface Request {
    readonly method: string;
    /** Path and query. */
    readonly path: string;
    readonly headers: Readonly<Record<string, string>>;
    readonly body?: string | undefined;
    /** Aborts the request and the reading of its response. */
    readonly signal: AbortSignal;
    /** The request does not keep the process alive. */
    readonly background?: boolean | undefined;
}
/** A response whose headers have arrived. */
export interface Response {
    readonly status: number;
    header(name: string): string | undefined;
    /** The chunks of the body. */
    readonly pieces: AsyncIterable<string>;
    /** A cheaper alternative to `pieces` that reads the whole body. It calls `arrived` after each chunk. */
    text?(arrived: () => void): Promise<string>;
}
/** A full-duplex request, whose body stays open while the response is read. */
export interface Exchange extends Response {
    /** Writes to the request body. */
    write(text: string): void;
    /** Sets whether the connection keeps the process alive. */
    hold(needed: boolean): void;
}
/** The HTTP implementation of a runtime. */
export interface Transport {
    /** Connections per node are limited, so subscriptions must share them. */
    readonly few?: boolean;
    send(node: string, request: Request): Promise<Response>;
    /** Opens a full-duplex request. Without this method, concurrent appends are batched. */
    exchange?(node: string, request: Request): Promise<Exchange>;
    /** Resolves when the web page is visible, and calls `hide` when it is next hidden. */
    visible?(hide: () => void): Promise<void>;
    /** Returns a suffix for error messages if the environment configures a proxy for the node, and otherwise "". */
    proxyNote?(node: string): string;
    /** Closes pooled connections, so that a load balancer can choose a healthy node for the next request. */
    renew?(): void;
    /** Closes idle connections. */
    close(): void;
}
/** No connection was established, so the node cannot have received the request. */
export declare class NotSent extends Error {
}
