import type { RunnableConfig } from "@langchain/core/runnables";
import { type ThreadStream } from "./langgraphthread.js";
/** Returns the part of the input that earlier attempts have not consumed, and the config for this attempt. */
export declare function once<I, C extends RunnableConfig>(stream: ThreadStream, input: I, config: C, key: string): Promise<[I | null, C]>;
/** Returns the tag of the step that a run belongs to, if any. */
export declare function stepTags({ configurable }: RunnableConfig): string[];
/**
 * Throws if the thread changed between choosing the input and the first load, because an earlier attempt may still be
 * running.
 */
export declare function checkAttempt(stream: ThreadStream, { configurable }: RunnableConfig): Promise<void>;
