// The rules by which nodes validate events and queries, for the test kit. test/rules.test.ts compares them with a real node.
import { isDeepStrictEqual } from "node:util";
import { stringify } from "./json.js";
import { isObject } from "./objects.js";
import { checkStrictly } from "./options.js";
import { traceFormat } from "./trace.js";
const references = ["correlation_id", "causation_id", "compensates"];
const shortTexts = ["id", "content_type", ...references];
const texts = [...shortTexts, "stream", "type", "data_base64", "traceparent", "tracestate", "origin"];
const fieldTypes = new Map([
    ...texts.map((field) => [field, "string"]),
    ...Object.entries({ tags: "array", meta: "object", schema: "number", erased: "boolean", before_schemas: "boolean" }),
    ["history", "boolean"],
]);
const maxDepth = 128;
const bytes = (text = "") => Buffer.byteLength(text);
function ensure(valid, field, rule) {
    if (!valid)
        throw new TypeError(`${field}: ${rule}`);
}
function checkSize(field, size, limit) {
    ensure(size <= limit, field, `${size} is over the limit of ${limit}`);
    return size;
}
function checkNames(field, names, limit = 256) {
    ensure(Array.isArray(names), field, "must be an array of strings");
    for (const name of names) {
        const valid = typeof name === "string" && /^[^\p{Cc}\p{Surrogate}]+$/u.test(name);
        ensure(valid, field, `expected a non-empty string without control characters, got ${stringify(name)}`);
        checkSize(field, bytes(name), limit);
    }
}
function checkStreams(field, names) {
    checkNames(field, names, 512);
    ensure(!names.includes(".") && !names.includes(".."), field, "must not be '.' or '..'");
}
/** Throws if nodes reject the streams or the query of a decision. */
export function checkSelection(streams, query) {
    checkStreams("streams", streams);
    checkStrictly("query", query, ["items", "category", "stream_prefix", "streams"]);
    const { items = [], streams: within = [], category, stream_prefix: prefix } = query;
    checkStreams("query streams", within);
    if (category !== undefined) {
        checkNames("query category", [category], 512);
        ensure(!category.includes("-"), "query category", "must be the part of a stream name before the first '-'");
        const overlaps = within.length === 0 || within.some((name) => name.split("-")[0] === category);
        ensure(overlaps, "query streams", "must include a stream of the category");
    }
    if (prefix !== undefined) {
        checkNames("query stream_prefix", [prefix], 512);
        const agrees = category === undefined || `${category}-`.startsWith(prefix) || prefix.startsWith(`${category}-`);
        ensure(agrees, "query stream_prefix", "must agree with the category");
        const fits = (name) => name.startsWith(prefix) && (!category || name.split("-")[0] === category);
        ensure(within.length === 0 || within.some(fits), "query streams", "must include a stream with the prefix");
    }
    ensure(![...within, category, prefix].some((name) => name?.startsWith("$")), "query", "cannot select system streams");
    let terms = items.length + within.length;
    for (const item of items) {
        checkStrictly("query item", item, ["types", "tags"]);
        const { types = [], tags = [] } = item;
        checkNames("query types", types);
        checkNames("query tags", tags);
        checkSize("query tags", new Set(tags).size, 32);
        terms += types.length + tags.length;
    }
    checkSize("query terms", terms, 256);
}
function checkJson(field, value, depth) {
    if (typeof value === "string")
        ensure(!/\p{Surrogate}/u.test(value), field, "contains an unpaired surrogate");
    if (!isObject(value))
        return;
    ensure(depth <= maxDepth, field, "is nested too deeply");
    for (const member of Object.entries(value).flat())
        checkJson(field, member, depth + 1);
}
function checkFields(event) {
    for (const [field, value] of Object.entries(event)) {
        checkJson(field, value, 4); // the value is nested in the request, its array and the event, which count towards the depth limit
        if (field === "data")
            continue;
        const expected = fieldTypes.get(field);
        ensure(expected, field, "is not a field of a new event; move it into data or meta");
        const actual = Array.isArray(value) ? "array" : typeof value;
        ensure(value !== null && actual === expected, field, `must be a JSON ${expected}`);
    }
}
/** Validates the data, metadata and content type, and returns their size. */
function checkPayload({ data, data_base64, content_type, meta, erased }) {
    const isJson = !content_type || content_type === "application/json";
    ensure(isJson === (data_base64 === undefined), "content_type", "data_base64 and a type other than JSON go together");
    const content = isJson ? Buffer.from(stringify(data ?? null)) : Buffer.from(data_base64 ?? "", "base64");
    if (!isJson) {
        ensure(data === undefined, "data_base64", "cannot be combined with data");
        ensure(content.toString("base64") === data_base64?.replace(/[\r\n]/g, ""), "data_base64", "must be padded base64");
    }
    if (erased)
        ensure(!meta && ["", "null"].includes(String(content)), "erased", "cannot be combined with data or meta");
    const size = checkSize("data", content.length, 1 << 20) + checkSize("meta", bytes(meta && stringify(meta)), 64 << 10);
    return size + (isJson ? 0 : bytes(content_type));
}
/** Validates an event that has passed through JSON, and returns the size that counts towards the limit of an append. */
export function checkEvent(event) {
    checkFields(event);
    const { stream, type, id, tags = [], schema = 0, traceparent, tracestate } = event;
    checkStreams("stream", [stream]);
    checkNames("type", [type]);
    ensure(id !== "", "id", "must not be empty");
    for (const field of shortTexts)
        checkSize(field, bytes(event[field]), 256);
    checkNames("tags", tags);
    checkSize("tags", tags.length, 32);
    ensure(new Set(tags).size === tags.length, "tags", `remove the duplicate from ${stringify(tags)}`);
    ensure(Number.isInteger(schema) && schema >= 0 && schema < 2 ** 32 - 1, "schema", "must be a schema version");
    ensure(!schema || !event.before_schemas, "before_schemas", "cannot be combined with schema");
    if (traceparent || tracestate)
        ensure(traceFormat.test(traceparent ?? ""), "traceparent", "must be in W3C Trace Context format");
    checkSize("tracestate", bytes(tracestate), 512);
    return checkPayload(event) + bytes([stream, type, id, ...tags, ...references.map((field) => event[field])].join(""));
}
const keyOf = (stream, id) => `${stream}\0${id}`;
/** Throws if nodes reject an append that follows `history`. All events must have IDs. Schemas and guards are not checked. */
export function checkAppend(events, history) {
    checkSize("events", events.length, 10_000);
    const size = events.reduce((sum, event) => sum + checkEvent(event), 0);
    checkSize("append", size, 2 << 20);
    checkSize("request", bytes(stringify({ events })), 3 << 20);
    const isRetry = history.some((_, start) => events.every((event, i) => repeats(event, history[start + i])));
    if (isRetry)
        return;
    const used = new Set(history.map(({ stream, id }) => keyOf(stream, id)));
    for (const { stream, id, compensates } of events) {
        ensure(!stream.startsWith("$"), "stream", "must not begin with '$', which is reserved for system streams");
        ensure(!used.has(keyOf(stream, id)), "id", `another event of ${stream} has the ID ${id}`);
        if (compensates)
            ensure(used.has(keyOf(stream, compensates)), "compensates", `${stream} has no event ${compensates}`);
        used.add(keyOf(stream, id));
    }
}
/** Throws if nodes reject the timers that an append sets or cancels. Their conditions are not evaluated. */
export function checkTimers(timers, cancelled) {
    checkSize("timers", timers.length, 16);
    checkSize("cancelTimer", cancelled.length, 16);
    checkNames("cancelTimer", cancelled);
    const keys = timers.flatMap((timer) => timer.key ?? []);
    checkNames("timer key", keys);
    ensure(new Set(keys).size === keys.length, "timer key", "must differ from the keys of the other timers");
    for (const { events } of timers) {
        ensure(events.length > 0, "timer events", "must not be empty");
        ensure(!events.some(({ stream }) => stream.startsWith("$")), "timer events", "cannot go to a system stream");
        const size = events.reduce((sum, event) => sum + checkEvent(event), 0);
        checkSize("timer events", size, 64 << 10);
    }
}
function repeats(event, stored) {
    if (!stored || stored.id !== event.id)
        return false;
    const content = (e) => [
        [e.stream, e.type, new Set(e.tags), references.map((field) => e[field] ?? "")],
        stored.erased || [e.data ?? null, e.meta, e.data_base64, e.data_base64 && e.content_type],
    ];
    return isDeepStrictEqual(content(event), content(stored));
}
