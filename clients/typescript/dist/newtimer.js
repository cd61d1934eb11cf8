import { invalid } from "./names.js";
import { checkOptions, warnOnce } from "./options.js";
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
/**
 * Validates a timer's options, and returns all its conditions. `events` are its events, `stream` is the append's stream,
 * and `own` is as in `noLaterEventsIn`.
 */
export function timerConditions(timer, events, stream, own) {
    checkOptions("a timer", timer, ["when", "events", "unless", "noLaterEvents", "version", "conditions", "key"]);
    const conditions = [...(timer.conditions ?? [])];
    if (timer.version !== undefined) {
        if (stream === undefined)
            throw new TypeError("a timer's version needs a stream; use conditions for several");
        conditions.push({ stream, version: timer.version });
    }
    if (timer.noLaterEvents)
        conditions.push(...noLaterEventsIn(events, own));
    return [...conditions, ...unlessConditions(timer.unless, stream)];
}
/**
 * Returns the conditions that none of the events is appended. Their order is canonical, because a rescheduled timer
 * continues only an identical condition.
 */
export function unlessConditions(unless, defaultStream) {
    const types = new Map();
    for (const { type, stream = defaultStream, ...others } of [unless ?? []].flat()) {
        if (typeof type !== "string" || Object.values(others).some((value) => value !== undefined))
            throw invalid("an event in unless has only a type and a stream: use a condition with a query to match tags");
        if (stream === undefined)
            throw invalid(`the event ${type} in unless has no stream`);
        types.set(stream, (types.get(stream) ?? new Set()).add(type));
    }
    return [...types]
        .sort(([a], [b]) => (a < b ? -1 : 1))
        .map(([stream, names]) => ({
        query: { streams: [stream], items: [{ types: [...names].sort() }] },
        no_later_events: true,
    }));
}
/**
 * Returns the conditions that the streams of a timer's events remain unchanged. `own` has the streams that the append reads
 * or writes, if they are known. The test kit omits it, and gets no warning.
 */
export function noLaterEventsIn(events, own) {
    const watched = [...new Set(events.map((event) => event.stream))];
    if (own && (watched.length > 1 || (own.size > 0 && watched.some((stream) => !own.has(stream)))))
        warnOnce("noLaterEvents watches several streams, or one that the append neither reads nor writes, and any event there stops the timer: " +
            'list the events that should stop it instead, as in unless: { type: "HoldPaid" }');
    return watched.map((stream) => ({ stream, no_later_events: true }));
}
