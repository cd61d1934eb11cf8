/** Distinguishes a record that was copied from another event from an application's own `decided_on`, such as a date. */
function isRecord(value) {
    const isObject = (part) => typeof part === "object" && part !== null && !Array.isArray(part);
    const isPart = ([name, part]) => name === "streams"
        ? Array.isArray(part) && part.every((stream) => typeof stream === "string")
        : (name === "query" || name === "row") && isObject(part);
    return isObject(value) && Object.keys(value).length > 0 && Object.entries(value).every(isPart);
}
/** Returns copies of the events with the selection of their decision. */
export function recorded(events, selection) {
    if (events.some(({ meta }) => meta?.["decided_on"] !== undefined && !isRecord(meta["decided_on"])))
        throw new TypeError("recordDecisions and decidedOn would overwrite meta.decided_on: rename the field, or omit the option");
    return events.map((event) => ({ ...event, meta: { ...event.meta, decided_on: selection } }));
}
