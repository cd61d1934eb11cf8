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
import { stringifyEvents } from "./json.js";
import { checkNames, invalid } from "./names.js";
import { timerOf } from "./newtimer.js";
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
/** A client of one cluster. It supports concurrent calls, and does not keep the process alive while it is idle. */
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
        checkOptions("append", options, ["version", "exists", "conditions", "settles", "timers", "key", "signal"]);
        const { version, exists, conditions = [], settles = [], key = defaultKey, signal } = options;
        if (stream !== undefined)
            checkNames(streamPath(stream));
        const all = [...conditions];
        if (version !== undefined || exists !== undefined) {
            if (stream === undefined)
                throw new TypeError("version and exists need a stream; use conditions for several");
            // The cast is safe, because the API also accepts a version with a log ID, such as "3@<log id>".
            if (version !== undefined)
                all.push({ stream, version: version });
            if (exists !== undefined)
                all.push({ stream, exists });
        }
        const timers = (options.timers ?? []).map((timer) => timerOf(this.#cluster, { ...timer, events: tagged(settles, [timer.events].flat()) }, stream));
        const checked = [...all, ...timers.flatMap((timer) => timer.conditions ?? [])];
        const positions = checked.map((condition) => ("query" in condition ? part(condition.after).position : 0));
        const place = latest(this.#cluster.history, { position: Math.max(0, ...positions), log: "" }, settles);
        const listed = [events].flat();
        const addressed = stream === undefined ? listed : listed.map((event) => addressedTo(stream, event));
        // If the append has an idempotency key, the node derives the event IDs from it.
        const answers = (key === undefined ? answering : tagged)(settles, addressed);
        const completed = complete(this.#cluster, answers, stream, key === undefined);
        const append = { events: completed, ...(all.length > 0 && { conditions: all }), ...settling(settles) };
        return { append: { ...append, ...(timers.length > 0 && { timers }) }, key, place, signal, settles };
    }
    appendAt(when, ...given) {
        return this.#setTimer(when, given);
    }
    async rescheduleTimer(id, when, ...given) {
        if (this.#appendOf([...given]).key !== undefined)
            throw invalid("omit the key: rescheduling derives it from the ID of the old timer");
        return reschedule(this, id, timerTime(when), (key, replaces) => this.#setTimer(when, [...given], key, replaces));
    }
    async #setTimer(when, given, derivedKey, replaces) {
        const { append, key = newId(), place, signal } = this.#appendOf(given, derivedKey);
        const time = timerTime(when);
        return send(this, {
            method: "POST",
            path: withQuery("/v1/append", { schema: schemasOf(this.#cluster) }),
            body: stringifyEvents({ ...append, ...time, ...(replaces !== undefined && { replaces }) }),
            headers: { ...currentTrace(), "idempotency-key": key },
            write: true,
            place,
            signal,
        });
    }
    /** Lists the pending timers, earliest first. */
    timers(signal) {
        return list(this, "timers", { path: "/v1/timers", signal });
    }
    /** Returns a pending or finished timer. */
    timer(id) {
        return send(this, { path: `/v1/timers/${encodeURIComponent(id)}` });
    }
    /** Cancels a timer. It throws {@link AlreadySettled} if the timer has finished. */
    cancelTimer(id) {
        return send(this, { method: "DELETE", path: `/v1/timers/${encodeURIComponent(id)}`, write: true });
    }
    /**
     * Cancels the process with a tag such as `order:71`: no new step starts, and its compensations run. The response
     * describes what will happen. It throws {@link ConditionFailed} if the process cannot be cancelled in its current
     * state.
     */
    cancelProcess(name, tag, reason) {
        return send(this, processCommand(name, "cancel", { process: tag, reason }));
    }
    /** Terminates a process permanently, without running its compensations. */
    endProcess(name, tag, reason = "") {
        return send(this, processCommand(name, "end", { process: tag, reason }));
    }
    /** Wakes a sleeping process. A wait with a time limit times out. */
    wakeProcess(name, tag) {
        return send(this, processCommand(name, "wake", { process: tag }));
    }
    /** Resumes a process that is parked or waiting for a retry. `step` resolves a `doOnce` step with an unknown outcome. */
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
     * Reads the events that match any item. `{ items, streams }` and `{ items, category }` restrict the search, so that
     * the token needs read permission only for those streams.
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
     * Subscribes to events: yields the stored ones, then new ones as they are appended. The loop ends only by `break` or
     * an exception.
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
     * Handles a command: folds the selected events into a state, calls `decide`, and appends its events if the selection
     * is unchanged. After a conflict, it reads and decides again.
     *
     * This client's decisions that compete for a stream or a query run in arrival order. If one takes longer than a
     * second, the others stop waiting for it.
     */
    decide(decider) {
        return decide(this.#cluster, this.#appends, decider);
    }
    /** Returns the state of an aggregate, and the position at which it was read. The read is linearizable. */
    load(aggregate, options) {
        return load(this.#cluster, aggregate, options);
    }
    /**
     * Runs a worker of a consumer group. The events that the handler returns are appended exactly once, even if a crash
     * causes a redelivery. If they are rejected permanently, the delivered event is parked (dead-lettered). If the
     * handler throws, the event is redelivered.
     *
     * The call never returns. It throws the signal's reason, or a permanent error from the cluster.
     */
    async work(group, handle, options = {}) {
        checkOptions("work", options, [...workerOptionNames, "erased", "inheritTags"]);
        return new Work(this.#cluster, this.#appends, group, handle, options).run();
    }
    /**
     * Defines a durable workflow (process) without running a worker. Only events that are appended after the first
     * definition start a process, so await this before the application accepts requests. It takes the options of
     * `process`, which also creates the definition but does not return.
     */
    defineProcess(name, options) {
        return define(this, name, options);
    }
    /**
     * Runs a worker for a durable workflow (process), with one instance per tag such as `order:7`. Each step's result is
     * stored as an event. After a crash or a wait, the function is replayed from the start, and completed steps return
     * their stored results. Code outside steps must therefore not depend on the clock, random values or mutable
     * configuration.
     *
     * A {@link Failure} ends the process, and any other exception causes a retry. Like `work`, the call never returns.
     */
    process(name, run, options) {
        return work(this, this.#cluster, name, run, options);
    }
    /** Returns the position of the latest event, as `position@log`. Pass it as `after` to subscribe to new events only. */
    async position() {
        const { position, log } = await this.#cluster.request({ path: "/v1/types" }); // this route requires no permission
        return `${position}@${log}`;
    }
    /** Returns the status of the cluster, as one node sees it. */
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
    /** Closes idle connections. */
    close() {
        this.#appends.close();
        this.#cluster.reads.close();
        this.#cluster.transport.close();
    }
    [Symbol.dispose]() {
        this.close();
    }
}
