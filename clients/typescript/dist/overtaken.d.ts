import { ConditionFailed } from "./errors.js";
/** Returns the error for an agent run whose conversation was modified concurrently. `again` is the remedy. */
export declare function overtaken(conversation: string, again: string, refusal?: ConditionFailed): ConditionFailed;
