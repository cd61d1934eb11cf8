import { type AgentInputItem } from "@openai/agents";
import { type Said } from "./said.js";
/**
 * Returns the transcript entries of each item. Some items, such as reasoning, have none. `agent` is the active agent
 * after the last item, so it does not apply before a handoff.
 */
export declare function saidBy(items: readonly AgentInputItem[], agent?: string): Said[][];
/** Returns the name of the running agent from its span, which exists even if tracing is disabled. */
export declare function currentAgent(): string | undefined;
