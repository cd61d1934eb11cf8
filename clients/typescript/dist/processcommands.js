import { stringify } from "./json.js";
import { newId } from "./uuid.js";
/** Returns the request for an operator's command. Its ID makes retries idempotent. */
export function processCommand(name, to, command) {
    const path = `/v1/processes/${encodeURIComponent(name)}/${to}`;
    return { method: "POST", path, body: stringify({ ...command, id: newId() }), write: true };
}
