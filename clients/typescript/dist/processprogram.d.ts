/**
 * A `cairn process test` child process, which responds to each JSON line with one line. It starts on the first request.
 */
export declare class Program {
    #private;
    ask(request: object): Promise<unknown>;
    /** The child exits when its input closes. */
    close(): void;
}
