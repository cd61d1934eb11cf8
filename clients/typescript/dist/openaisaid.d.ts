import { type AgentInputItem } from "@openai/agents";
import { type Said } from "./said.js";
/**
 * Returns what each item says. Some say nothing, such as what a model thinks for itself. `agent` is the one that has the
 * conversation at the end: after a handoff, another one than before.
 */
export declare function saidBy(items: readonly AgentInputItem[], agent?: string): Said[][];
/** Returns the name of the agent that the runner runs, if it says so. Its span has the name, also if nothing is traced. */
export declare function currentAgent(): string | undefined;
