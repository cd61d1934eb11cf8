import type * as api from "./api.js";
import type { Call } from "./call.js";
/** Resolves a step with an unknown outcome: either its result, or that it had no effect. */
export type StepVerdict = {
    result: unknown;
} | {
    not_done: true;
};
/** Returns the request for an operator's command. Its ID makes retries idempotent. */
export declare function processCommand(name: string, to: "cancel" | "end" | "wake" | "retry", command: Omit<api.ProcessCommand, "id" | "result"> & {
    result?: unknown;
}): Call;
