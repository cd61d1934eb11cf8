import { ConditionFailed } from "./errors.js";
/** Returns the error for an agent run whose conversation was modified concurrently. `again` is the remedy. */
export function overtaken(conversation, again, refusal) {
    const detail = `another run has modified ${conversation} concurrently, or it was deleted or erased: ${again} to continue from the current state`;
    const document = { type: "urn:cairn:error:condition-failed", title: "Concurrent modification", status: 409 };
    return new ConditionFailed({ ...(refusal?.document ?? document), detail }, refusal);
}
