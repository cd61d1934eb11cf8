// Management of consumer groups and their parked (dead-lettered) events.
import { send, writeCall } from "./endpoints.js";
import { highest } from "./history.js";
/** Retries or drops parked events, as `path` specifies, and returns their number. */
export async function resolveParked(cluster, path, selected, signal) {
    if (selected !== "all" && !Array.isArray(selected))
        throw new TypeError('positions must be an array or "all"');
    const positions = selected === "all" ? undefined : selected;
    if (positions?.length === 0)
        return 0; // the API takes a request without positions to mean all
    const call = { ...writeCall("POST", path, { positions }, signal), place: highest(positions) };
    return (await send(cluster, call)).events;
}
