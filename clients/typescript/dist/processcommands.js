import { newId } from "./ids.js";
import { stringify } from "./json.js";
/** The request that tells a process something. It has an id, so that it counts once if it is sent again. */
export function processCommand(name, to, command) {
    const path = `/v1/processes/${encodeURIComponent(name)}/${to}`;
    return { method: "POST", path, body: stringify({ ...command, id: newId() }), write: true };
}
