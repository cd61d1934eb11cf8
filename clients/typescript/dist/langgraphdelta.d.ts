import type { DeltaChannelHistory } from "@langchain/langgraph-checkpoint";
import { type Thread } from "./langgraphtuple.js";
/**
 * Returns the writes of a checkpoint's ancestors to some channels, back to the last full value of each. It reads the
 * thread backwards once, only as far as needed. `id` defaults to the latest checkpoint.
 */
export declare function historyOf(thread: Thread, namespace: string, id: string | undefined, channels: readonly string[]): Promise<Record<string, DeltaChannelHistory>>;
