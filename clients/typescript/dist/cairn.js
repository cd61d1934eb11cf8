import { Appends } from "./appends.js";
import { Cluster } from "./cluster.js";
import { decide } from "./decide.js";
import { eventsOf, filterOf, queryOf, readCall, rowOf, schemasOf, streamPath, } from "./events.js";
import { follow } from "./follow.js";
import { part } from "./history.js";
import { complete, newId } from "./ids.js";
import { parse, stringify } from "./json.js";
import { checkNames } from "./names.js";
import { address } from "./nodes.js";
import { define, work } from "./process.js";
import { processCommand } from "./processcommands.js";
import { Found, FoundInStream, FoundRows, pageSize, pages, withQuery } from "./reading.js";
import { answering, latest, settling, tagged } from "./settling.js";
import { currentTrace } from "./trace.js";
import { Work } from "./work.js";
/**
 * A client of one cluster. Any number of calls may run at once. A process ends without closing it.
 */
export class Client {
    #cluster;
    #appends;
    #platform;
    constructor(platform, given = {}) {
        const options = { ...platform.defaults(), ...(typeof given === "string" ? { nodes: given } : given) };
        const { token = "", schemas = {}, fixed = false, attemptTimeout = 3_000, retryFor = 30_000 } = options;
        const nodes = [options.nodes ?? []].flat().map((node) => {
            const base = address(node);
            if (base === undefined)
                throw new TypeError(`${node} is not an address such as http://127.0.0.1:7010`);
            return base;
        });
        if (nodes.length === 0)
            throw new TypeError("nodes: at least one address is needed");
        this.#platform = platform;
        this.#cluster = new Cluster({ nodes, token, schemas, fixed, attemptTimeout, retryFor }, platform.transport(options.ca));
        this.#appends = new Appends(this.#cluster);
    }
    async append(...given) {
        const { append, ...context } = this.#appendOf(given);
        return this.#appends.append(append, context);
    }
    #appendOf(given) {
        const stream = typeof given[0] === "string" ? given.shift() : undefined;
        const [events, options = {}] = given;
        const { version, exists, conditions = [], settles = [], key, signal } = options;
        if (stream !== undefined)
            checkNames(streamPath(stream));
        const all = [...conditions];
        if (version !== undefined || exists !== undefined) {
            if (stream === undefined)
                throw new TypeError("version and exists need a stream; use conditions for several");
            // 3@log: the API takes such a version as a text.
            if (version !== undefined)
                all.push({ stream, version: version });
            if (exists !== undefined)
                all.push({ stream, exists });
        }
        const positions = all.map((condition) => ("query" in condition ? part(condition.after).position : 0));
        const place = latest(this.#cluster.history, { position: Math.max(0, ...positions), log: "" }, settles);
        // The node makes the ids of the key.
        const answers = (key === undefined ? answering : tagged)(settles, [events].flat());
        const list = complete(this.#cluster, answers, stream, key === undefined);
        const append = { events: list, ...(all.length > 0 && { conditions: all }), ...settling(settles) };
        return { append, key, place, signal, settles };
    }
    async appendAt(when, ...given) {
        const { append, key = newId(), place, signal } = this.#appendOf(given);
        const time = when instanceof Date ? { at: when.toISOString() } : { in: when };
        return this.#ask({
            method: "POST",
            path: withQuery("/v1/append", { schema: schemasOf(this.#cluster) }),
            body: stringify({ ...append, ...time }),
            headers: { ...currentTrace(), "idempotency-key": key },
            write: true,
            place,
            signal,
        });
    }
    /** The timers that wait, the earliest first. */
    timers(signal) {
        const first = { path: "/v1/timers", signal };
        const cluster = this.#cluster;
        return new Found(async function* () {
            for await (const page of pages(cluster, first, ({ next }) => next ? { ...first, path: next } : undefined))
                yield* page.timers;
        });
    }
    /** A timer, also one that has ended. */
    timer(id) {
        return this.#ask({ path: `/v1/timers/${encodeURIComponent(id)}` });
    }
    /** Cancels a timer. It is {@link AlreadySettled} if the timer has ended. */
    cancelTimer(id) {
        return this.#ask({ method: "DELETE", path: `/v1/timers/${encodeURIComponent(id)}`, write: true });
    }
    /**
     * Has the process with a tag such as `order:71` fail: no new step starts, and those that were done are undone. The
     * answer says what will happen. It is {@link ConditionFailed} if this doesn't fit the state of the process.
     */
    cancelProcess(name, tag, reason) {
        return this.#ask(processCommand(name, "cancel", { process: tag, reason }));
    }
    /** Ends a process for good, and undoes nothing. */
    endProcess(name, tag, reason = "") {
        return this.#ask(processCommand(name, "end", { process: tag, reason }));
    }
    /** Wakes a process that sleeps. If its wait has a limit, the time is up. */
    wakeProcess(name, tag) {
        return this.#ask(processCommand(name, "wake", { process: tag }));
    }
    /** Has a process go on that needs a person, or waits after a failure. */
    retryProcess(name, tag, step) {
        return this.#ask(processCommand(name, "retry", { process: tag, ...step }));
    }
    read(what, more = {}) {
        if (typeof what !== "string")
            return new Found(this.#events("/v1/events", what, { ...filterOf(what), ...rowOf(what) }));
        return new FoundInStream(this.#events(`${streamPath(what)}/events`, more, { from: more.from }));
    }
    /**
     * Reads the events that one of the items matches. `{ items, streams }` and `{ items, category }` look
     * only there: then a token needs the right to read only that.
     */
    query(items, options = {}) {
        return new Found(this.#events("/v1/query", options, {}, { query: queryOf(items) }));
    }
    #events(path, options, parameters, body) {
        const { limit, raw } = options;
        const schema = schemasOf(this.#cluster, raw);
        const page = { ...options, limit: Math.min(limit ?? pageSize, pageSize) };
        return (note) => eventsOf(this.#cluster, readCall(this.#cluster, path, page, { ...parameters, schema }, body), limit, note);
    }
    /**
     * Deletes a stream for good, or with `before` only the versions before that one. No node returns
     * the events any more. To repeat it changes nothing.
     */
    delete(stream, { before, signal } = {}) {
        const path = streamPath(stream);
        checkNames(path);
        return this.#ask({
            method: "DELETE",
            path: withQuery(path, { before }),
            headers: { "idempotency-key": newId() },
            write: true,
            limit: 35_000,
            signal,
        });
    }
    expire(category, after) {
        const path = `/v1/expiry/${encodeURIComponent(category)}`;
        checkNames(path);
        if (after === null)
            return this.#ask({ method: "DELETE", path, write: true });
        return this.#ask({ method: "PUT", path, body: stringify({ after }), write: true, limit: 35_000 });
    }
    /** A row of a projection, as it is or was. */
    row(projection, key, options = {}) {
        return this.#state(`/v1/projections/${encodeURIComponent(projection)}/rows/${encodeURIComponent(key)}`, options, {});
    }
    /** The rows of a projection, in the order of their keys. `deleted` of the result says which earlier rows it lacks. */
    rows(projection, options = {}) {
        const { prefix, after, ...as } = options;
        const cluster = this.#cluster;
        const call = (from, now) => stateCall(cluster, `/v1/projections/${encodeURIComponent(projection)}/rows`, now, {
            prefix,
            after: from,
            limit: 500,
        });
        return new FoundRows(async function* (note) {
            let generation = 0;
            let deleted; // the first page says it
            const all = pages(cluster, call(after, as), ({ next, as_of, answer }) => {
                // A time that is not over would be another moment for each page.
                const moment = { ...as, atTime: undefined, atPosition: `${as_of}@${answer.log}` };
                return next === undefined ? undefined : call(next, moment);
            });
            for await (const page of all) {
                if (generation && page.generation !== generation)
                    throw new Error(`projection ${projection} got a new definition while it was read: read it again`);
                generation = page.generation;
                deleted ??= page.deleted;
                note(page.as_of, deleted);
                yield* page.rows;
            }
        });
    }
    /**
     * The data of a stream's events, merged one after the other, as it is or was. It needs no
     * projection.
     */
    streamState(stream, options = {}) {
        return this.#state(`${streamPath(stream)}/state`, options, { schema: schemasOf(this.#cluster) });
    }
    #state(path, options, parameters) {
        return this.#ask(stateCall(this.#cluster, path, options, parameters));
    }
    /**
     * Follows events: first those that there are, then new ones as they are appended. The loop ends
     * only by `break` or an exception.
     */
    follow(options = {}) {
        const { checkpoint } = options;
        return follow(this.#cluster, options, typeof checkpoint === "string" ? this.#platform.checkpoint(checkpoint) : checkpoint);
    }
    /**
     * Appends events that depend on others, only if no such event was added meanwhile. Otherwise it
     * reads the new ones and decides again. Decisions that compete for a stream, or for the same query,
     * take turns in the order in which they came. If one takes longer than a second, the others go on
     * without it.
     */
    decide(decider) {
        return decide(this.#cluster, this.#appends, decider);
    }
    /**
     * Defines a group, such as `{ match: { category: "order" }, start: "beginning" }`. If it is there,
     * its options, such as the lease, are changed.
     */
    defineGroup(name, definition) {
        return this.request("PUT", `/v1/groups/${encodeURIComponent(name)}`, definition);
    }
    /**
     * Handles the events of a group, together with all its other workers. The events that the handler
     * returns are appended, exactly once, even if the same event is handled again after a crash. If
     * they can never be appended, the event is parked: a person reads why. After an exception it is
     * handed out again. `work` ends with an exception: the reason of the signal, or that the cluster
     * refuses.
     */
    work(group, handle, options = {}) {
        return new Work(this.#cluster, this.#appends, group, handle, options).run();
    }
    /**
     * Defines processes, and returns. From then on each event of the type `begins` has its process, also if no worker
     * runs yet. `process` does that too, but it doesn't return, and earlier events begin nothing. So await this before
     * the program takes requests. It takes the options of `process`.
     */
    defineProcess(name, options) {
        return define(this, name, options);
    }
    /**
     * Runs a function for each tag such as `order:7`, together with all other workers. It survives crashes: the
     * result of each step is an event, and when something happens that the process waits for, the function runs
     * from its beginning, while steps that have an event only return it. So outside of steps it must not depend on
     * the time, on chance or on settings that change. If it throws a {@link Failure}, the process has ended; after any
     * other exception it runs again. `process` ends as `work` does.
     */
    process(name, run, options) {
        return work(this, this.#cluster, name, run, options);
    }
    /**
     * The position of the newest event, with its log. To follow only what comes from now on, pass it
     * as `after`.
     */
    async position() {
        const { position, log } = await this.#cluster.request({ path: "/v1/types" }); // this read needs no right
        return `${position}@${log}`;
    }
    /** The state of the cluster, as one node sees it. */
    cluster() {
        return this.#ask({ path: "/v1/cluster" });
    }
    /**
     * Sends any other request of the API, such as `request("GET", "/v1/projections")`, and returns the
     * response. A POST that may have succeeded is not repeated.
     */
    request(method, path, body) {
        const write = method !== "GET";
        return this.#ask({
            method,
            path,
            write,
            once: method === "POST",
            limit: write ? 35_000 : undefined,
            ...(body !== undefined && { body: stringify(body) }),
        });
    }
    async #ask(call) {
        const { text } = await this.#cluster.request(call);
        return (text ? parse(text) : undefined);
    }
    /** Closes idle connections. Calls that still run are not disturbed. */
    close() {
        this.#appends.close();
        this.#cluster.transport.close();
    }
    [Symbol.dispose]() {
        this.close();
    }
}
function stateCall(cluster, path, { atVersion, atTime, ...options }, parameters) {
    return readCall(cluster, path, options, { ...parameters, at_version: atVersion, at_time: atTime });
}
