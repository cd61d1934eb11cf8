import type * as api from "./api.js";
import type { Call } from "./call.js";
import { stringify } from "./json.js";
import { newId } from "./uuid.js";

/** Resolves a step with an unknown outcome: either its result, or that it had no effect. */
export type StepVerdict = { result: unknown } | { not_done: true };

/** Declares which completed steps a rerun repeats. A name may also be the type of an event that a wait returned. */
export interface RerunOptions {
  /** The steps that each compensation undoes. Every compensation that has run needs an entry, which may be empty. */
  undoes?: Record<string, string[]>;
  /** The steps that run again although no compensation has undone them. */
  repeat?: string[];
  /** Accepts a step in `undoes` that the workflow has not recorded. By default that is rejected as a likely misspelling. */
  allowUnrecorded?: boolean;
}

/** Returns the request for an operator's command. Its ID makes retries idempotent. */
export function processCommand(
  name: string,
  to: "cancel" | "end" | "wake" | "retry" | "rerun",
  command: Omit<api.ProcessCommand, "id" | "result"> & { result?: unknown },
): Call {
  const path = `/v1/processes/${encodeURIComponent(name)}/${to}`;
  return { method: "POST", path, body: stringify({ ...command, id: newId() }), write: true };
}
