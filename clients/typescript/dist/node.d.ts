import { type Exchange, type Request, type Response, type Transport } from "./transport.js";
export declare class NodeTransport implements Transport {
    #private;
    /**
     * `ca` has the certificates, as PEM, of the authorities to trust; undefined = those of the
     * system.
     */
    constructor(ca?: string);
    send(node: string, { method, path, headers, body, signal, background }: Request): Promise<Response>;
    /** Needs HTTP/2, on which a response can begin before the request has ended. */
    exchange(node: string, { method, path, headers, signal }: Request): Promise<Exchange>;
    proxyNote(node: string): string;
    close(): void;
}
