import { invalid } from "./names.js";
import { milliseconds } from "./settling.js";
const rfc3339 = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)$/i;
/** Describes the values that {@link parseTime} accepts, for error messages. */
export const timeFormats = 'a duration such as "15m", a Date, or an RFC 3339 timestamp with a time zone';
/** Classifies a time argument as absolute (`at`) or relative (`in`). Returns undefined if it is neither. */
export function parseTime(time) {
    if (time instanceof Date)
        return Number.isNaN(time.getTime()) ? undefined : { at: time.toISOString() };
    const text = String(time);
    if (rfc3339.test(text))
        return { at: text.toUpperCase() };
    return Number.isNaN(milliseconds(text.replace(/^-/, ""))) ? undefined : { in: text };
}
/** Like {@link parseTime}, but throws if the time of a timer is invalid. */
export function timerTime(when) {
    const time = parseTime(when);
    if (!time)
        throw invalid(`a timer takes ${timeFormats}, not ${when}`);
    return time;
}
