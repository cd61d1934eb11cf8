// Reads of projection rows and stream states.
import { apiPath, send } from "./endpoints.js";
import { readCall, schemasOf } from "./events.js";
import { stringify } from "./json.js";
import { invalid } from "./names.js";
import { checkOptions } from "./options.js";
import { Found, FoundRows, pages } from "./reading.js";
const stateOptionNames = ["atVersion", "atPosition", "atTime", "minPosition", "local", "signal"];
const rowsOptionNames = [
    ...stateOptionNames,
    "prefix",
    "after",
    "where",
    "params",
    "index",
    "match",
    "range",
    "descending",
    "limit",
];
const rowsPerPage = 500;
/** Implements `Client.row`. */
export async function readRow(cluster, projection, key, options) {
    checkOptions("row", options, [...stateOptionNames, "origins"]);
    const path = apiPath("projections", projection, "rows", key);
    const call = stateCall(cluster, path, options, { origins: options.origins || undefined });
    return send(cluster, { ...call, shares: "rows" });
}
/** Implements `Client.rows`. */
export function listRows(cluster, projection, options) {
    checkOptions("rows", options, rowsOptionNames);
    const { limit = Number.POSITIVE_INFINITY } = options;
    return new FoundRows(async function* (note) {
        let count = 0;
        let first;
        let failed;
        for await (const page of rowPages(cluster, projection, options)) {
            first ??= page;
            if (!options.index)
                checkSameRules(projection, first, page);
            failed = failed ? { ...failed, rows: failed.rows + (page.failed?.rows ?? 0) } : page.failed;
            note(page.as_of, first.deleted, failed);
            yield* page.rows.slice(0, limit - count);
            count += page.rows.length;
            if (count >= limit)
                return;
        }
        if (!first || !failed || count > 0)
            return;
        if (options.index)
            console.warn(`cairn: ${describeFailures(projection, failed)}`);
        else
            await reportFailures(cluster, projection, { ...options, atTime: undefined, atPosition: `${first.as_of}@${first.answer.log}` }, failed);
    });
}
/** Implements `Client.rowsPage`. */
export async function rowsPage(cluster, projection, options) {
    checkOptions("rowsPage", options, [...rowsOptionNames, "count"]);
    const page = await send(cluster, rowsCall(cluster, projection, options));
    const { rows, next, as_of, generation, failed, deleted, count, count_capped } = page;
    if (failed && rows.length === 0)
        console.warn(`cairn: ${describeFailures(projection, failed)}`);
    const counted = count === undefined ? {} : { count, countCapped: count_capped ?? false };
    const stopped = page.has_stopped_rows ? { hasStoppedRows: true } : {};
    return { rows: rows, next, asOf: as_of, generation, failed, deleted, ...counted, ...stopped };
}
/** Implements `Client.rowHistory`. */
export function rowHistory(cluster, projection, key, options) {
    checkOptions("rowHistory", options, ["after", "minPosition", "local", "signal"]);
    const path = apiPath("projections", projection, "rows", key, "history");
    const { minPosition, local, signal } = options;
    const call = (after) => readCall(cluster, path, { minPosition, local, signal, after }, {});
    return new Found(async function* (note) {
        let first;
        for await (const page of pages(cluster, call(options.after), ({ next }) => next ? call(next) : undefined)) {
            first ??= page;
            checkSameRules(projection, first, page);
            note(page.as_of);
            yield* page.history;
        }
    });
}
/** Implements `Client.streamState`. */
export async function streamState(cluster, stream, options) {
    checkOptions("streamState", options, [...stateOptionNames, "origins"]);
    const parameters = { schema: schemasOf(cluster), origins: options.origins || undefined };
    return send(cluster, stateCall(cluster, apiPath("streams", stream, "state"), options, parameters));
}
/** Fetches all pages of rows. Without an index, they are as of the first page, and the caller must compare their generations. */
export function rowPages(cluster, projection, options) {
    const first = { ...options, limit: Math.min(options.limit ?? rowsPerPage, rowsPerPage) };
    return pages(cluster, rowsCall(cluster, projection, first), ({ next, as_of, answer }) => {
        if (next === undefined)
            return undefined;
        if (options.index)
            return rowsCall(cluster, projection, { ...first, after: next, minPosition: `${as_of}@${answer.log}` });
        // A time in the future would resolve to a different position for each page.
        return rowsCall(cluster, projection, {
            ...first,
            after: next,
            atTime: undefined,
            atPosition: `${as_of}@${answer.log}`,
        });
    });
}
/** Keeps a misspelled field from looking like an empty result: it throws if `where` failed for every row, and otherwise warns. */
async function reportFailures(cluster, projection, options, failed) {
    let total = 0;
    const unfiltered = { ...options, where: undefined, params: undefined, limit: failed.rows + 1 };
    for await (const page of rowPages(cluster, projection, unfiltered)) {
        total += page.rows.length;
        if (total > failed.rows)
            break;
    }
    if (total <= failed.rows)
        throw invalid(describeFailures(projection, failed));
    console.warn(`cairn: ${describeFailures(projection, failed)}`);
}
function describeFailures(projection, { rows, reason }) {
    return `where failed for ${rows} rows of projection ${projection}: ${reason}; check the field names, and test optional fields with has()`;
}
function checkSameRules(projection, first, page) {
    // An erasure changes the generation, but not the rules.
    if (page.generation === first.generation || (page.rules_id && page.rules_id === first.rules_id))
        return;
    throw new Error(`projection ${projection} got a new definition during the read: restart the read`);
}
/** Throws for filter values that JSON would drop, such as undefined, because the query would then return unfiltered rows. */
function checkMatch(match) {
    const prototype = match && Object.getPrototypeOf(match);
    // Accept only plain objects, whose prototype has no prototype. This also works for objects from another VM context.
    if (!match || (prototype && Object.getPrototypeOf(prototype)))
        throw invalid('match must be a plain object, such as { status: "open" }');
    for (const [field, value] of Object.entries(match)) {
        const text = stringify(value);
        if (text === undefined || (text === "null" && value !== null))
            throw invalid(`match.${field} is undefined or invalid: pass a string, number, boolean, Date or null`);
    }
}
/** The highest limit of a page that uses a shared connection. Larger pages often exceed a line. */
const maxSharedRows = 100;
function rowsCall(cluster, projection, { prefix, after, where, params, index, match, range, descending, limit, count, ...options }) {
    if (match !== undefined)
        checkMatch(match);
    const call = stateCall(cluster, apiPath("projections", projection, "rows"), options, {
        prefix,
        after,
        where,
        limit,
        index,
        count: count || undefined,
        params: params && stringify(params),
        match: match && stringify(match),
        range: range && stringify(range),
        order: descending ? "desc" : undefined,
    });
    return (limit ?? 0) <= maxSharedRows ? { ...call, shares: "rows" } : call;
}
function stateCall(cluster, path, { atVersion, atTime, atPosition, minPosition, local, signal }, parameters) {
    return readCall(cluster, path, { atPosition, minPosition, local, signal }, { ...parameters, at_version: atVersion, at_time: atTime });
}
