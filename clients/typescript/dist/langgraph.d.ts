import type { RunnableConfig } from "@langchain/core/runnables";
import { BaseCheckpointSaver, type ChannelVersions, type Checkpoint, type CheckpointListOptions, type CheckpointMetadata, type CheckpointTuple, type DeltaChannelHistory, type PendingWrite, type SerializerProtocol } from "@langchain/langgraph-checkpoint";
import { Cairn } from "./index.js";
export { CairnStore, type CairnStoreOptions } from "./langgraphstore.js";
/**
 * The fields of `configurable` that the saver uses, as in
 * `{ thread_id: "7", tags: ["customer:4001"] } satisfies CairnThread`.
 */
export interface CairnThread {
    thread_id: string;
    /** Tags for all further events of the thread, including those of later runs, so that an erasure by tag covers them. */
    tags?: readonly string[];
    /** The correlation ID of the conversation, which later runs keep. Default: the name of the thread's stream. */
    correlation_id?: string;
    /** The ID of the event that caused the run. */
    causation_id?: string;
}
export interface CairnSaverOptions {
    /** The category of the streams. By default, thread 7 is the stream `langgraph-7`. */
    category?: string;
    serde?: SerializerProtocol;
}
/**
 * A LangGraph checkpointer that stores each thread as a stream.
 *
 * If two runs continue a thread concurrently, the second throws {@link ConditionFailed}, because it has not seen the
 * first one's changes. A run may still start explicitly from an earlier checkpoint. {@link CairnThread} lists the
 * options of a run.
 *
 * It requires cluster version 5, and read, append and delete permissions for `langgraph-*`.
 */
export declare class CairnSaver extends BaseCheckpointSaver {
    #private;
    constructor(cairn?: Cairn, { category, serde }?: CairnSaverOptions);
    /**
     * Makes a run inside a process step idempotent: `graph.invoke(...(await saver.once(input, config, step.key)))`. A
     * retried step resumes the run without duplicating messages.
     *
     * A `Command` must resume interrupts by their IDs. No other run may modify the thread until the step completes.
     */
    once<I, C extends RunnableConfig>(input: I, config: C, key: string): Promise<[I | null, C]>;
    getTuple(config: RunnableConfig): Promise<CheckpointTuple | undefined>;
    list(config: RunnableConfig, { limit, before, filter }?: CheckpointListOptions): AsyncGenerator<CheckpointTuple>;
    put(config: RunnableConfig, checkpoint: Checkpoint, metadata: CheckpointMetadata, newVersions: ChannelVersions): Promise<RunnableConfig>;
    putWrites(config: RunnableConfig, writes: PendingWrite[], task: string, path?: string): Promise<void>;
    /** Rebuilds delta channels, such as `MessagesDeltaValue`, for which a checkpoint stores only the changes. */
    getDeltaChannelHistory({ config, channels, }: {
        config: RunnableConfig;
        channels: string[];
    }): Promise<Record<string, DeltaChannelHistory>>;
    /** Deletes the thread's stream. */
    deleteThread(threadId: string): Promise<void>;
}
