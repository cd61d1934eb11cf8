import type { RunnableConfig } from "@langchain/core/runnables";
import { type ThreadStream } from "./langgraphthread.js";
/** Returns what is left of an input after the earlier attempts of a step, and the config of this attempt. */
export declare function once<I, C extends RunnableConfig>(stream: ThreadStream, input: I, config: C, key: string): Promise<[I | null, C]>;
/** Returns the tags that say to which step the events of a run belong. */
export declare function stepTags({ configurable }: RunnableConfig): string[];
/** Throws if the thread has changed between the choice of the input and the first load. An earlier attempt may still run. */
export declare function checkAttempt(stream: ThreadStream, { configurable }: RunnableConfig): Promise<void>;
