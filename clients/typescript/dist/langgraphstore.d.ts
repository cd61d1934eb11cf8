import { BaseStore, type Operation, type OperationResults } from "@langchain/langgraph-checkpoint";
import { Cairn } from "./index.js";
export interface CairnStoreOptions {
    /** What the names of the streams begin with: `store`, unless this says otherwise. */
    category?: string;
    /** Returns the tags of the items in a namespace, such as `customer:4001`. So an erasure by a person's tag finds them. */
    tags?: (namespace: readonly string[]) => readonly string[];
    /** The category of the saver: `langgraph`, unless this says otherwise. The store looks there whether a person was erased. */
    threads?: string;
}
/**
 * Keeps the long-term memory of LangGraph in Cairn. Each item is a stream, and its newest event has the value, as JSON.
 * A search returns the items that were changed last first. It has no index of meanings, so it ignores `query`.
 *
 * A token needs the rights to read, append to and delete `store-*`. The cluster needs version 5.
 */
export declare class CairnStore extends BaseStore {
    #private;
    constructor(cairn?: Cairn, { category, threads, tags }?: CairnStoreOptions);
    /** Does the operations one after the other. If one fails, those before it are done. */
    batch<Op extends Operation[]>(operations: Op): Promise<OperationResults<Op>>;
    /** Deletes the erased items of a namespace. Until then it takes no new ones, so that no running agent writes them back. */
    deleteErased(namespace: readonly string[]): Promise<void>;
}
