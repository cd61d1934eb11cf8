import { type Exchange, type Request, type Response, type Transport } from "./transport.js";
export declare class NodeTransport implements Transport {
    #private;
    /** `ca` has the trusted CA certificates in PEM format. By default, the runtime's are used. */
    constructor(ca?: string);
    send(node: string, { method, path, headers, body, signal, background }: Request): Promise<Response>;
    /** Uses HTTP/2, because the response must stream while the request is still open. */
    exchange(node: string, { method, path, headers, signal }: Request): Promise<Exchange>;
    proxyNote(node: string): string;
    renew(): void;
    close(): void;
}
