// Given/when/then tests of deciders, without a cluster.
import assert from "node:assert/strict";
import { Aggregate } from "./aggregate.js";
import { runCommand } from "./decide.js";
import { queryOf } from "./events.js";
import { foldEvents } from "./folded.js";
import { parse, stringify } from "./json.js";
import { checkStrictly } from "./options.js";
/** Marks a given event as erased, so that `fold` receives it with `erased` set and null as its data. */
export function erased(event) {
    return { ...event, erased: true };
}
/**
 * Starts a test of a decider. As in a cluster, the events get positions, versions and times, their data passes through
 * JSON, and `fold` receives only those that `streams` or `query` select. Each test runs twice to detect impure functions.
 * Without `streams` and `query`, `fold` receives all given events.
 */
export function given(model, history) {
    if (model instanceof Aggregate)
        return given({ aggregate: model }, history);
    const withFold = () => "fold" in model ? model : { ...model, begin: model.aggregate.begin(), fold: model.aggregate.fold };
    const { query = [] } = model;
    checkQuery(queryOf(query));
    const stream = model.streams?.[0] ?? ("length" in query && query.length === 0 ? "test" : undefined);
    return {
        when(decide) {
            const run = async () => {
                const decider = withFold();
                const events = record(history, stream ?? "test").filter((event) => selects(decider, event));
                const [, decided] = await runCommand({ begin: decider.begin, decide }, await foldEvents(decider, decider.begin, events));
                return decided.map((event) => checkedEvent(throughJson(event), stream));
            };
            return {
                async thenEvents(expected) {
                    const wanted = expected.map(throughJson);
                    const compared = async () => (await run()).map((event, i) => withMembersOf(wanted[i] ?? event, event));
                    assert.deepEqual(await compared(), wanted);
                    assert.deepEqual(await compared(), wanted, impure);
                },
                async thenThrows(expected) {
                    await assert.rejects(run, expected);
                    await assert.rejects(run, expected, impure);
                },
            };
        },
    };
}
const impure = "a second run had a different result: fold and decide must be deterministic and free of side effects";
function checkNames(field, names) {
    if (!Array.isArray(names) || !names.every((name) => typeof name === "string" && /^\P{Cc}+$/u.test(name)))
        throw new TypeError(`${field}: expected an array of non-empty strings without control characters, got ${stringify(names)}`);
}
function checkQuery(query) {
    checkStrictly("query", query, ["items", "category", "streams"]);
    checkNames("query streams", query.streams ?? []);
    for (const item of query.items ?? []) {
        checkStrictly("query item", item, ["types", "tags"]);
        checkNames("query types", item.types ?? []);
        checkNames("query tags", item.tags ?? []);
    }
}
function checkedEvent(event, defaultStream) {
    const { stream = defaultStream, type, tags = [] } = event;
    if (stream === undefined)
        throw new TypeError(`the event ${type} has no stream`);
    checkNames("stream and type", [stream, type]);
    checkNames("tags", tags);
    if (new Set(tags).size < tags.length)
        throw new TypeError(`tags: remove the duplicate from ${stringify(tags)}`);
    return { ...event, stream };
}
function throughJson(event) {
    return { data: null, ...parse(stringify(event)) };
}
function withMembersOf(pattern, event) {
    return Object.fromEntries(Object.entries(event).filter(([name]) => name in pattern));
}
function record(history, defaultStream) {
    const versions = new Map();
    return history.map(throughJson).map((event, i) => {
        const { stream = defaultStream, id = `event-${i + 1}` } = event;
        const version = (versions.get(stream) ?? 0) + 1;
        versions.set(stream, version);
        if (event.erased) {
            event.data = null;
            delete event.meta;
        }
        return {
            time: new Date(Date.UTC(2030, 0, 1, 0, 0, i)).toISOString(),
            ...event,
            stream,
            id,
            version,
            position: i + 1,
        };
    });
}
function selects({ streams = [], query = [] }, event) {
    const allows = (names, name) => !names?.length || names.includes(name);
    if ("length" in query && query.length === 0)
        return allows(streams, event.stream);
    const { items = [], category, streams: within } = queryOf(query);
    const inScope = allows(within, event.stream) && (category === undefined || category === event.stream.split("-")[0]);
    const matches = items.length === 0 ||
        items.some(({ types, tags = [] }) => allows(types, event.type) && tags.every((tag) => event.tags?.includes(tag)));
    return streams.includes(event.stream) || (inScope && matches);
}
