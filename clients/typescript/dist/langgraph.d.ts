import type { RunnableConfig } from "@langchain/core/runnables";
import { BaseCheckpointSaver, type ChannelVersions, type Checkpoint, type CheckpointListOptions, type CheckpointMetadata, type CheckpointTuple, type DeltaChannelHistory, type PendingWrite, type SerializerProtocol } from "@langchain/langgraph-checkpoint";
import { Cairn } from "./index.js";
export { CairnStore, type CairnStoreOptions } from "./langgraphstore.js";
/**
 * What `configurable` of a run may have for the saver:
 * `{ configurable: { thread_id: "7", tags: ["customer:4001"] } satisfies CairnThread }`.
 */
export interface CairnThread {
    thread_id: string;
    /** All events of the thread have them from then on, also if later runs name none. So an erasure by a person's tag finds them. */
    tags?: readonly string[];
    /** The case that the conversation belongs to. The thread keeps it, too. Left out: the thread is a case of its own. */
    correlation_id?: string;
    /** The id of the event that made the run begin. */
    causation_id?: string;
}
export interface CairnSaverOptions {
    /** What the names of the streams begin with: thread 7 is in the stream `langgraph-7`, unless this says otherwise. */
    category?: string;
    serde?: SerializerProtocol;
}
/**
 * Keeps the threads of LangGraph in Cairn, each as a stream. If two runs carry on one thread at the same time, the
 * second gets a {@link ConditionFailed}: it has not seen what the first one has added. A run that begins at an earlier
 * checkpoint on purpose goes on. {@link CairnThread} says what a run can tell about its thread.
 *
 * A token needs the rights to read, append to and delete `langgraph-*`. The cluster needs version 5.
 */
export declare class CairnSaver extends BaseCheckpointSaver {
    #private;
    constructor(cairn?: Cairn, { category, serde }?: CairnSaverOptions);
    /**
     * Returns the input and the config for a run in a step of a process. `key` is `step.key`:
     * `graph.invoke(...(await saver.once(input, config, step.key)))`.
     *
     * If the step is done again, the run goes on where it was, and nothing is said twice. A `Command` must name the questions
     * that it answers by their ids. No other run may carry on the thread until the step is done.
     */
    once<I, C extends RunnableConfig>(input: I, config: C, key: string): Promise<[I | null, C]>;
    getTuple(config: RunnableConfig): Promise<CheckpointTuple | undefined>;
    list(config: RunnableConfig, { limit, before, filter }?: CheckpointListOptions): AsyncGenerator<CheckpointTuple>;
    put(config: RunnableConfig, checkpoint: Checkpoint, metadata: CheckpointMetadata, newVersions: ChannelVersions): Promise<RunnableConfig>;
    putWrites(config: RunnableConfig, writes: PendingWrite[], task: string, path?: string): Promise<void>;
    /** Rebuilds channels of which a checkpoint keeps only what is new: `MessagesDeltaValue` is such a one. */
    getDeltaChannelHistory({ config, channels, }: {
        config: RunnableConfig;
        channels: string[];
    }): Promise<Record<string, DeltaChannelHistory>>;
    /** Deletes the stream of the thread: no node returns its events any more. */
    deleteThread(threadId: string): Promise<void>;
}
