import { ConditionFailed } from "./errors.js";

/** Returns the error of a run that has not seen all of its conversation. `again` says what to do. */
export function overtaken(conversation: string, again: string, refusal?: ConditionFailed): ConditionFailed {
  const detail = `another run has modified ${conversation} concurrently, or it was deleted or erased: ${again} to continue from the current state`;
  const document = { type: "urn:cairn:error:condition-failed", title: "Concurrent modification", status: 409 } as const;
  return new ConditionFailed({ ...(refusal?.document ?? document), detail }, refusal);
}
