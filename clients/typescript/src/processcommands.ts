import type * as api from "./api.js";
import type { Call } from "./call.js";
import { newId } from "./ids.js";
import { stringify } from "./json.js";

/** What became of a step of which nobody knew whether it has happened. */
export type StepVerdict = { result: unknown } | { not_done: true };

/** The request that tells a process something. It has an id, so that it counts once if it is sent again. */
export function processCommand(
  name: string,
  to: "cancel" | "end" | "wake" | "retry",
  command: Omit<api.ProcessCommand, "id" | "result"> & { result?: unknown },
): Call {
  const path = `/v1/processes/${encodeURIComponent(name)}/${to}`;
  return { method: "POST", path, body: stringify({ ...command, id: newId() }), write: true };
}
