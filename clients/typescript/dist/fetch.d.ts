import type { Request, Response, Transport } from "./transport.js";
/** The transport for browsers. */
export declare class FetchTransport implements Transport {
    readonly few = true;
    send(node: string, { method, path, headers, body, signal }: Request): Promise<Response>;
    /** All tabs share a few connections per origin, so a hidden page releases its own. */
    visible(hide: () => void): Promise<void>;
    close(): void;
}
