import { BaseStore, type Operation, type OperationResults } from "@langchain/langgraph-checkpoint";
import { Cairn } from "./index.js";
export interface CairnStoreOptions {
    /** The category of the streams. Default: `store`. */
    category?: string;
    /** Returns tags such as `customer:4001` for the items of a namespace, so that an erasure by tag covers them. */
    tags?: (namespace: readonly string[]) => readonly string[];
    /** The stream category of `CairnSaver`, whose threads the store checks for erasures before it writes. Default: `langgraph`. */
    threads?: string;
}
/**
 * A LangGraph store for long-term memory. Each item is a stream whose latest event has the value as JSON.
 *
 * A search returns the most recently updated items first. Like any LangGraph store without a semantic index, it ignores
 * `query`, and warns about that once. It requires cluster version 5, and read, append and delete permissions for
 * `store-*`.
 */
export declare class CairnStore extends BaseStore {
    #private;
    constructor(cairn?: Cairn, { category, threads, tags }?: CairnStoreOptions);
    /** Performs the operations in order. If one fails, earlier ones are not rolled back. */
    batch<Op extends Operation[]>(operations: Op): Promise<OperationResults<Op>>;
    /**
     * Deletes the erased items of a namespace. Until then it rejects writes, so that a running agent cannot restore them.
     */
    deleteErased(namespace: readonly string[]): Promise<void>;
}
