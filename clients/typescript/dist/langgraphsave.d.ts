import type { RunnableConfig } from "@langchain/core/runnables";
import type { ChannelVersions, Checkpoint, CheckpointMetadata } from "@langchain/langgraph-checkpoint";
import type { Condition } from "./api.js";
import { ConditionFailed } from "./errors.js";
import { type ThreadStream } from "./langgraphthread.js";
import { type Known, type Thread } from "./langgraphtuple.js";
/**
 * Reports whether one of these checkpoints, given by namespace, is saved. It waits for pending saves in those
 * namespaces, because LangGraph continues while it saves.
 */
export declare function settle({ known, saving }: Thread, checkpoints: Readonly<Record<string, string>>): Promise<boolean>;
/** Registers a pending save, and awaits it. */
export declare function underWay(thread: Thread, config: RunnableConfig, saving: Promise<unknown>): Promise<void>;
/** Reports whether a save of this run has failed. */
export declare function wasRefused({ refused }: Thread, config: RunnableConfig): boolean;
/** Returns the condition that no checkpoint was saved in a namespace after the position `seen`. */
export declare function alone({ stream, empty }: Thread, namespace: string, seen: number): Condition[];
/** Returns a function that throws if a checkpoint on which the run builds has been erased. */
export declare function unerased(thread: Thread, config: RunnableConfig, namespace: string): () => Promise<void>;
/** Adds the config's tags to the thread, and returns all its application tags. */
export declare function tagsOf(thread: Thread, { configurable: { tags } }: RunnableConfig): readonly string[];
/** Returns the correlation id of a thread. */
export declare function caseOf(thread: Thread, { configurable: { correlation_id } }: RunnableConfig): string;
/** Returns the ID of the run's first event, and the causation ID for `event`. */
export declare function originOf({ known }: Thread, config: RunnableConfig, { source, parents }: CheckpointMetadata, last: Known | undefined, event: string): {
    run: string;
    cause: string | undefined;
};
/** Returns the values that a checkpoint must store, and for each channel the checkpoint that stores its value. */
export declare function changed({ id, channel_values, channel_versions }: Checkpoint, { source }: CheckpointMetadata, newVersions: ChannelVersions, last: Known | undefined, again: Known | undefined): {
    from: Record<string, string>;
    values: Record<string, unknown>;
};
/** Returns an error handler that explains a conflict with another run. */
export declare function explain({ thread }: ThreadStream): (error: unknown) => never;
export declare function overtaken(thread: string, refusal?: ConditionFailed): ConditionFailed;
