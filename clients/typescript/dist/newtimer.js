import { complete } from "./ids.js";
import { checkOptions } from "./options.js";
import { timerTime } from "./times.js";
/** Converts a timer to its request form. */
export function timerOf(cluster, timer, stream) {
    checkOptions("a timer", timer, ["when", "events", "version", "conditions", "key"]);
    const { when, version, key } = timer;
    const conditions = [...(timer.conditions ?? [])];
    if (version !== undefined) {
        if (stream === undefined)
            throw new TypeError("a timer's version needs a stream; use conditions for several");
        conditions.push({ stream, version });
    }
    const events = complete(cluster, [timer.events].flat(), stream, false);
    return { ...timerTime(when), events, conditions, ...(key !== undefined && { key }) };
}
