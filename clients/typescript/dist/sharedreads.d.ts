import type { Answer, Call, Cluster } from "./cluster.js";
/** Multiplexes stream reads over one connection. Each read is as consistent as a separate request. */
export declare class SharedReads {
    #private;
    constructor(cluster: Cluster);
    /** Returns the response, or undefined if the read must be sent as a separate request. */
    read(node: string, { path, signal, shares }: Call, log: string): Promise<Answer | undefined>;
    /** Closes the connection once its reads have completed. */
    close(): void;
}
