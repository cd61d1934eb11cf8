import { part } from "./history.js";
import { complete } from "./ids.js";
import { timerConditions } from "./newtimer.js";
import { answering, latest, settling, tagged } from "./settling.js";
import { timerTime } from "./times.js";
/** Returns the body of an append, and the highest position that it refers to. */
export function appendBody(cluster, writes, circumstances) {
    const { stream, conditions = [], settles, read = { position: 0, log: "" }, keyed = false } = circumstances;
    const events = keyed ? tagged(settles, writes.events) : answering(settles, writes.events);
    const timers = writes.timers.map((timer) => timerBody(cluster, timer, circumstances));
    const checked = [...conditions, ...timers.flatMap((timer) => timer.conditions ?? [])];
    const positions = checked.map((condition) => ("after" in condition ? part(condition.after).position : 0));
    return {
        append: {
            events: complete(cluster, events, stream, !keyed),
            ...(conditions.length > 0 && { conditions }),
            ...settling(settles),
            ...(timers.length > 0 && { timers }),
            ...(writes.cancelTimers.length > 0 && { cancel_timers: writes.cancelTimers }),
        },
        place: latest(cluster.history, { position: Math.max(read.position, ...positions), log: read.log }, settles),
    };
}
function timerBody(cluster, timer, { stream, settles }) {
    const events = complete(cluster, tagged(settles, [timer.events ?? []].flat()), stream, false);
    const conditions = timerConditions(timer, events, stream);
    return { ...timerTime(timer.when), events, conditions, ...(timer.key !== undefined && { key: timer.key }) };
}
