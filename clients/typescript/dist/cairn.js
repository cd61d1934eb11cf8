import { Appends } from "./appends.js";
import { Cluster } from "./cluster.js";
import { decide, load } from "./decide.js";
import { apiPath, list, send, signalOf, wholeList } from "./endpoints.js";
import { addressedTo, eventsOf, filterNames, filterOf, queryOf, readCall, readOptionNames, rowOf, schemasOf, streamPath, } from "./events.js";
import { follow } from "./follow.js";
import { followRows } from "./followrows.js";
import { GroupEndpoints } from "./groups.js";
import { part } from "./history.js";
import { complete, newId } from "./ids.js";
import { stringify } from "./json.js";
import { checkNames, invalid } from "./names.js";
import { address } from "./nodes.js";
import { checkOptions } from "./options.js";
import { define, work } from "./process.js";
import { processCommand } from "./processcommands.js";
import { processStatus } from "./processstatus.js";
import { rawCall } from "./rawcall.js";
import { Found, FoundInStream, pageSize, withQuery } from "./reading.js";
import { reschedule } from "./reschedule.js";
import { answering, latest, settling, tagged } from "./settling.js";
import { timerTime } from "./times.js";
import { currentTrace } from "./trace.js";
import { Work, workerOptionNames } from "./work.js";
/**
 * A client of one cluster. Any number of calls may run at once. A process ends without closing it.
 */
export class Client extends GroupEndpoints {
    #cluster;
    #appends;
    #platform;
    constructor(platform, given = {}) {
        if (typeof given !== "string")
            checkOptions("Cairn", given ?? {}, ["nodes", "token", "ca", "schemas", "fixed", "attemptTimeout", "retryFor"]);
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
        const cluster = new Cluster({ nodes, token, schemas, fixed, attemptTimeout, retryFor }, platform.transport(options.ca));
        super(cluster);
        this.#platform = platform;
        this.#cluster = cluster;
        this.#appends = new Appends(this.#cluster);
    }
    async append(...given) {
        const { append, ...context } = this.#appendOf(given);
        return this.#appends.append(append, context);
    }
    #appendOf(given, defaultKey) {
        const stream = typeof given[0] === "string" ? given.shift() : undefined;
        const [events, options = {}] = given;
        checkOptions("append", options, ["version", "exists", "conditions", "settles", "key", "signal"]);
        const { version, exists, conditions = [], settles = [], key = defaultKey, signal } = options;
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
        const listed = [events].flat();
        const addressed = stream === undefined ? listed : listed.map((event) => addressedTo(stream, event));
        // The node makes the ids of the key.
        const answers = (key === undefined ? answering : tagged)(settles, addressed);
        const completed = complete(this.#cluster, answers, stream, key === undefined);
        const append = { events: completed, ...(all.length > 0 && { conditions: all }), ...settling(settles) };
        return { append, key, place, signal, settles };
    }
    appendAt(when, ...given) {
        return this.#setTimer(when, given, undefined);
    }
    async rescheduleTimer(id, when, ...given) {
        if (this.#appendOf([...given]).key !== undefined)
            throw invalid("omit the key: rescheduling derives it from the ID of the old timer");
        return reschedule(this, id, timerTime(when), (key) => this.#setTimer(when, given, key));
    }
    async #setTimer(when, given, derivedKey) {
        const { append, key = newId(), place, signal } = this.#appendOf(given, derivedKey);
        const time = timerTime(when);
        return send(this, {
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
        return list(this, "timers", { path: "/v1/timers", signal });
    }
    /** A timer, also one that has ended. */
    timer(id) {
        return send(this, { path: `/v1/timers/${encodeURIComponent(id)}` });
    }
    /** Cancels a timer. It is {@link AlreadySettled} if the timer has ended. */
    cancelTimer(id) {
        return send(this, { method: "DELETE", path: `/v1/timers/${encodeURIComponent(id)}`, write: true });
    }
    /**
     * Has the process with a tag such as `order:71` fail: no new step starts, and those that were done are undone. The
     * answer says what will happen. It is {@link ConditionFailed} if this doesn't fit the state of the process.
     */
    cancelProcess(name, tag, reason) {
        return send(this, processCommand(name, "cancel", { process: tag, reason }));
    }
    /** Ends a process for good, and undoes nothing. */
    endProcess(name, tag, reason = "") {
        return send(this, processCommand(name, "end", { process: tag, reason }));
    }
    /** Wakes a process that sleeps. If its wait has a limit, the time is up. */
    wakeProcess(name, tag) {
        return send(this, processCommand(name, "wake", { process: tag }));
    }
    /** Has a process go on that needs a person, or waits after a failure. */
    retryProcess(name, tag, step) {
        return send(this, processCommand(name, "retry", { process: tag, ...step }));
    }
    /**
     * Returns the status of the process with a tag such as `order:7`, scanning its group's parked and delayed events. It throws
     * `NotFound` if the process has ended or has not recorded anything yet.
     */
    async processStatus(name, tag, options) {
        return processStatus(this, name, tag, { signal: signalOf("processStatus", options) });
    }
    /** Lists the processes that were cancelled and have not finished their compensations. */
    async processCancellations(name, options) {
        const call = {
            path: apiPath("processes", name, "cancellations"),
            signal: signalOf("processCancellations", options),
        };
        return wholeList(this, "cancellations", call);
    }
    read(...args) {
        // A default parameter would also read all streams for a stream name that is undefined by mistake.
        if (args.length === 0)
            return this.read({});
        const [what, more = {}] = args;
        if (typeof what !== "string") {
            const all = { ...what, ...more };
            for (const given of [what, all])
                checkOptions("read", given, [...filterNames, "projection", "row", "after", ...readOptionNames]);
            return new Found(this.#events("/v1/events", all, { ...filterOf(all), ...rowOf(all) }));
        }
        checkOptions("read", more, ["from", ...readOptionNames]);
        return new FoundInStream(this.#events(`${streamPath(what)}/events`, more, { from: more.from }));
    }
    /**
     * Reads the events that one of the items matches. `{ items, streams }` and `{ items, category }` look
     * only there: then a token needs the right to read only that.
     */
    query(items, options = {}) {
        checkOptions("query", options, ["after", ...readOptionNames]);
        return new Found(this.#events("/v1/query", options, {}, { query: queryOf(items) }));
    }
    #events(path, options, parameters, body) {
        const { limit, raw } = options;
        const schema = schemasOf(this.#cluster, raw);
        const page = { ...options, limit: Math.min(limit ?? pageSize, pageSize) };
        return (note) => eventsOf(this.#cluster, readCall(this.#cluster, path, page, { ...parameters, schema }, body), limit, note);
    }
    /**
     * Follows events: first those that there are, then new ones as they are appended. The loop ends
     * only by `break` or an exception.
     */
    follow(options = {}) {
        return follow(this.#cluster, options, this.#store(options.checkpoint));
    }
    /**
     * Subscribes to a projection: yields all rows first, then the rows that change. After an erasure, a new definition or a
     * restore, it starts over with a batch that has `reset` set. The loop ends only by `break` or an exception.
     */
    followRows(projection, options = {}) {
        return followRows(this.#cluster, projection, options, this.#store(options.checkpoint));
    }
    #store(checkpoint) {
        return typeof checkpoint === "string" ? this.#platform.checkpoint(checkpoint) : checkpoint;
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
    /** Returns the state of an aggregate, and the position at which it was read. The read is linearizable. */
    load(aggregate, options) {
        return load(this.#cluster, aggregate, options);
    }
    /**
     * Handles the events of a group, together with all its other workers. The events that the handler
     * returns are appended, exactly once, even if the same event is handled again after a crash. If
     * they can never be appended, the event is parked: a person reads why. After an exception it is
     * handed out again. `work` ends with an exception: the reason of the signal, or that the cluster
     * refuses.
     */
    async work(group, handle, options = {}) {
        checkOptions("work", options, [...workerOptionNames, "erased", "inheritTags"]);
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
        return send(this, { path: "/v1/cluster" });
    }
    /**
     * Sends any other request of the API, such as `request("GET", "/v1/projections")`, and returns the
     * response. A POST that may have succeeded is not repeated, unless it has an Idempotency-Key header.
     */
    async request(method, path, body, options = {}) {
        return send(this, rawCall(this.#cluster, method, path, body, options));
    }
    /** Closes idle connections. Calls that still run are not disturbed. */
    close() {
        this.#appends.close();
        this.#cluster.reads.close();
        this.#cluster.transport.close();
    }
    [Symbol.dispose]() {
        this.close();
    }
}
