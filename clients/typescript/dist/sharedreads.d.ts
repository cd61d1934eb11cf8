import type { Answer, Call, Sender } from "./call.js";
/** Multiplexes reads of streams and rows over one connection. Each read is as consistent as a separate request. */
export declare class SharedReads {
    #private;
    constructor(cluster: Sender);
    /** Returns the response, or undefined if the read must be sent as a separate request. */
    read(node: string, { path, signal, shares }: Call, log: string): Promise<Answer | undefined>;
    /** Closes the connection once its reads have completed. */
    close(): void;
}
