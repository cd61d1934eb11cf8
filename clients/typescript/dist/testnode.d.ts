import { Cairn, type Options } from "./index.js";
/** A client with a node of its own. */
export interface TestCairn extends Cairn, AsyncDisposable {
    /** The address of the node, for the application under test. */
    readonly url: string;
    /** Closes the client, stops the node and deletes its data. `await using` calls it. */
    stop(): Promise<void>;
}
/**
 * Starts an empty node on a free port and returns a client for it. It runs `CAIRN_BIN`, or `cairn` from the PATH. It ignores
 * `CAIRN_NODE` and `CAIRN_TOKEN`, so a test cannot reach another cluster. `definitions` is a folder that is first applied to
 * the node with `cairn apply`.
 */
export declare function startCairn({ definitions, ...options }?: Pick<Options, "schemas" | "pinnedTypesOnly" | "attemptTimeout" | "retryFor"> & {
    definitions?: string | undefined;
}): Promise<TestCairn>;
