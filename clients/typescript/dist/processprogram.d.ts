/** `cairn process test`, which answers each line with a line. It starts with the first request. */
export declare class Program {
    #private;
    ask(request: object): Promise<unknown>;
    /** The program ends with its input. */
    close(): void;
}
