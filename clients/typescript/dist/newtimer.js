import { invalid } from "./names.js";
import { checkOptions } from "./options.js";
/** Recognizes a timer change. The result of `appendAt` is none, although it also has the member `timer`. */
export function isTimerChange(value) {
    if (typeof value !== "object" || value === null || "type" in value)
        return false;
    return "timer" in value ? typeof value.timer === "object" : Object.hasOwn(value, "cancelTimer");
}
/** Sorts the result of a callback by kind. */
export function writesOf(all) {
    const changes = all.filter(isTimerChange);
    const events = all.filter((one) => !isTimerChange(one));
    if (events.length === 0 && changes.length > 0)
        throw invalid("setting or cancelling a timer requires an event, by which retries are recognized: return one too, or call appendAt or cancelTimer");
    return {
        events,
        timers: changes.flatMap((change) => ("timer" in change ? [change.timer] : [])),
        cancelTimers: changes.flatMap((change) => ("cancelTimer" in change ? [change.cancelTimer] : [])),
    };
}
/** Validates a timer's options, and returns all its conditions. `events` are its events, and `stream` is the append's stream. */
export function timerConditions(timer, events, stream) {
    checkOptions("a timer", timer, ["when", "events", "noLaterEvents", "version", "conditions", "key"]);
    const conditions = [...(timer.conditions ?? [])];
    if (timer.version !== undefined) {
        if (stream === undefined)
            throw new TypeError("a timer's version needs a stream; use conditions for several");
        conditions.push({ stream, version: timer.version });
    }
    return timer.noLaterEvents ? [...conditions, ...noLaterEventsIn(events)] : conditions;
}
/** Returns the conditions that the streams of a timer's events remain unchanged. */
export function noLaterEventsIn(events) {
    const streams = new Set(events.map((event) => event.stream));
    return Array.from(streams, (stream) => ({ stream, no_later_events: true }));
}
