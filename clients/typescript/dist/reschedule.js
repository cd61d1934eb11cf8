import { AlreadySettled, IdReused, InvalidRequest, NotFound } from "./errors.js";
import { reactionId } from "./ids.js";
import { milliseconds } from "./settling.js";
/** The allowance for clock skew and commit latency when due times are compared, in milliseconds. */
const dueTolerance = 60_000;
/** Replaces a timer. The key of the replacement is derived from `id`, so the cluster stores at most one. */
export async function reschedule(timers, id, time, setTimer) {
    const key = await reactionId({ stream: "", id }, "reschedule");
    try {
        return await setTimer(key, id);
    }
    catch (error) {
        if (!(error instanceof InvalidRequest && error.document.detail?.includes('"replaces"')))
            throw error;
    }
    // The cluster cannot replace a timer atomically, so set the new one first and then cancel the old one.
    const newId = `${key}/0`;
    const state = stateOf(await timers.timer(id));
    if (state !== "waiting")
        await timers.timer(newId).catch((error) => {
            throw error instanceof NotFound ? settled(`timer ${id} was ${state}: set a new timer instead`) : error;
        });
    const set = await setTimer(key).catch((error) => {
        // Another call set the replacement. It may have been interrupted, so the old timer is still cancelled below.
        if (error instanceof IdReused || error instanceof AlreadySettled)
            return undefined;
        throw error;
    });
    try {
        await timers.cancelTimer(id);
    }
    catch (error) {
        if (error instanceof AlreadySettled)
            await timers.cancelTimer(newId); // the old timer finished in between
        throw error;
    }
    const stored = await timers.timer(newId);
    if (set && stored.events && isSetFor(stored, time))
        return set;
    throw settled(`timer ${id} was already replaced by ${newId} (${stateOf(stored)}, due at ${stored.at}): use that ID`);
}
/** Returns a timer's state. Nodes report an erased timer as pending until it is due, so it is recognized by having no events. */
function stateOf({ state, events }) {
    return state === "waiting" && !events ? "erased or is unreadable with this token" : state;
}
function isSetFor(timer, time) {
    const due = Date.parse(timer.at);
    const delay = due - Date.parse(timer.set);
    if ("in" in time)
        return Math.abs(delay - milliseconds(time.in)) < dueTolerance;
    const at = Date.parse(time.at);
    return at === due || (at < due && delay < dueTolerance); // a node replaces a past date with the current time
}
function settled(detail) {
    return new AlreadySettled({ type: "urn:cairn:error:already-settled", title: "Already settled", status: 409, detail });
}
