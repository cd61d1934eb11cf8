import { appendBody } from "./appendbody.js";
import { Appends } from "./appends.js";
import { Cluster } from "./cluster.js";
import { decide, load, missed } from "./decide.js";
import { apiPath, list, poll, send, signalOf, slowWriteCall, wholeList, writeCall, } from "./endpoints.js";
import { awaitErasure } from "./erasurewait.js";
import { addressedTo, eventsOf, filterNames, filterOf, queryOf, readCall, readOptionNames, rowOf, schemasOf, streamPath, } from "./events.js";
import { follow } from "./follow.js";
import { followPage } from "./followpage.js";
import { followRows } from "./followrows.js";
import { resolveParked } from "./groups.js";
import { highest, part } from "./history.js";
import { stringifyEvents } from "./json.js";
import { countEvents, eventCall, eventChanges, listNames, listStreams, readEvent, streamVersion, } from "./lookups.js";
import { Model } from "./model.js";
import { checkNames, invalid } from "./names.js";
import { noLaterEventsIn, unlessConditions } from "./newtimer.js";
import { address } from "./nodes.js";
import { checkOptions } from "./options.js";
import { PinnedTypes } from "./pinned.js";
import { define, work } from "./process.js";
import { processCommand } from "./processcommands.js";
import { processStatus } from "./processstatus.js";
import { isActive, isLive, isReleased, tryProjection, } from "./projections.js";
import { rawCall } from "./rawcall.js";
import { Found, FoundInStream, pageSize, withQuery } from "./reading.js";
import { recorded } from "./record.js";
import { deleteCall, deleteStream, deleteStreams, erasureBody, explainEndProcesses, planErasure, truncate, } from "./removals.js";
import { reschedule } from "./reschedule.js";
import { listRows, readRow, rowHistory, rowsPage, streamState, } from "./rows.js";
import { sendToTimer } from "./timers.js";
import { timerTime } from "./times.js";
import { currentTrace } from "./trace.js";
import { newId } from "./uuid.js";
import { Work, workerOptionNames } from "./work.js";
/** A client of one cluster. It supports concurrent calls, and does not keep the process alive while it is idle. */
export class Client {
    #cluster;
    #appends;
    #platform;
    constructor(platform, given = {}) {
        if (typeof given !== "string")
            checkOptions("Cairn", given ?? {}, [
                "nodes",
                "token",
                "ca",
                "schemas",
                "pinnedTypesOnly",
                "fixed",
                "sessionReads",
                "recordDecisions",
                "attemptTimeout",
                "retryFor",
            ]);
        const options = { ...platform.defaults(), ...(typeof given === "string" ? { nodes: given } : given) };
        const { token = "", schemas = {}, fixed = false, attemptTimeout = 3_000, retryFor = 30_000 } = options;
        const { sessionReads = false, recordDecisions = false, pinnedTypesOnly = false } = options;
        if (pinnedTypesOnly && Object.keys(schemas).length === 0)
            throw new TypeError("schemas must list the application's event types, because pinnedTypesOnly rejects all others");
        const pinned = new PinnedTypes(pinnedTypesOnly ? Object.keys(schemas) : []);
        const withVersion = Object.entries(schemas).filter(([, version]) => version !== 0); // nodes get only real versions
        const versions = pinnedTypesOnly ? Object.fromEntries(withVersion) : schemas;
        const nodes = [options.nodes ?? []].flat().map((node) => {
            const base = address(node);
            if (base === undefined)
                throw new TypeError(`${node} is not an address such as http://127.0.0.1:7010`);
            return base;
        });
        if (nodes.length === 0)
            throw new TypeError("nodes: at least one address is needed");
        this.#cluster = new Cluster({ nodes, token, schemas: versions, pinned, fixed, sessionReads, recordDecisions, attemptTimeout, retryFor }, platform.transport(options.ca));
        this.#platform = platform;
        this.#appends = new Appends(this.#cluster);
    }
    async append(...given) {
        const { append, decided, ...context } = this.#appendOf(given);
        if (!decided)
            return this.#appends.append(append, context);
        return this.#appends.untilKnown(append, { ...context, isAnswer: true }, decided.conflictIsFinal);
    }
    #appendOf(given, defaultKey) {
        const stream = typeof given[0] === "string" ? given.shift() : undefined;
        const [events, options = {}] = given;
        checkOptions("append", options, [
            "version",
            "exists",
            "conditions",
            "decidedOn",
            "settles",
            "timers",
            "cancelTimers",
            "unless",
            "noLaterEvents",
            "key",
            "signal",
        ]);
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
        const listed = [events].flat();
        const addressed = stream === undefined ? listed : listed.map((event) => addressedTo(stream, event));
        // An undefined read is rejected, because the append would otherwise be unconditional.
        const model = "decidedOn" in options ? Model.continuing(this.#cluster, options.decidedOn, signal) : undefined;
        const decided = model && { conflictIsFinal: all.length === 0 }; // other conditions may hold again after they have failed
        all.push(...(model?.conditions() ?? [])); // they name their log, so the request need not
        const written = model ? recorded(addressed, model.selection) : addressed;
        const writes = { events: written, timers: options.timers ?? [], cancelTimers: options.cancelTimers ?? [] };
        const { append, place } = appendBody(this.#cluster, writes, {
            stream,
            conditions: all,
            settles,
            keyed: key !== undefined,
        });
        const untouched = options.noLaterEvents ? noLaterEventsIn(append.events, new Set()) : [];
        const ofTimer = [...untouched, ...unlessConditions(options.unless, stream)];
        this.#cluster.settings.pinned.checkConditions(ofTimer);
        const more = ofTimer.length > 0 && { conditions: [...all, ...ofTimer] };
        return { append: { ...append, ...more }, key, place, signal, settles, decided };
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
        const { append, key = newId(), place, signal, decided } = this.#appendOf(given, derivedKey);
        if (decided)
            throw new TypeError("a timer cannot have decidedOn: pass it to append, together with timers");
        const time = timerTime(when);
        return send(this.#cluster, {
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
        return list(this.#cluster, "timers", { path: "/v1/timers", signal });
    }
    /** Lists the timers whose append was rejected, newest first. `unexpected` omits those whose own condition failed. */
    refusedTimers(options = {}) {
        checkOptions("refusedTimers", options, ["unexpected", "signal"]);
        const path = withQuery("/v1/timers", { state: "refused", unexpected: options.unexpected || undefined });
        return list(this.#cluster, "timers", { path, signal: options.signal });
    }
    /** Returns a pending or finished timer. */
    timer(id) {
        return sendToTimer(this.#cluster, id, {});
    }
    /** Cancels a timer. It throws {@link AlreadySettled} if the timer has finished. */
    cancelTimer(id) {
        return sendToTimer(this.#cluster, id, { method: "DELETE", write: true });
    }
    // Commands to running workflows.
    /**
     * Cancels the process with a tag such as `order:71`: no new step starts, and its compensations run. The response
     * describes what will happen. It throws {@link ConditionFailed} if the process cannot be cancelled in its current
     * state.
     */
    cancelProcess(name, tag, reason) {
        return send(this.#cluster, processCommand(name, "cancel", { process: tag, reason }));
    }
    /** Terminates a process permanently, without running its compensations. */
    endProcess(name, tag, reason = "") {
        return send(this.#cluster, processCommand(name, "end", { process: tag, reason }));
    }
    /** Wakes a sleeping process. A wait with a time limit times out. */
    wakeProcess(name, tag) {
        return send(this.#cluster, processCommand(name, "wake", { process: tag }));
    }
    /** Resumes a process that is parked or waiting for a retry. `step` resolves a `doOnce` step with an unknown outcome. */
    retryProcess(name, tag, step) {
        return send(this.#cluster, processCommand(name, "retry", { process: tag, ...step }));
    }
    /**
     * Runs a failed process again, with the same tag and start event. Completed steps keep their results, except for those
     * that `options` names, which run again with new idempotency keys. It requires cluster version 11.
     */
    rerunProcess(name, tag, options) {
        const { allowUnrecorded = false, ...declarations } = options ?? {};
        const command = { ...declarations, allow_unrecorded: allowUnrecorded, process: tag };
        return send(this.#cluster, processCommand(name, "rerun", command));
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
        return wholeList(this.#cluster, "cancellations", call);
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
            return new Found(this.#events("/v1/events", all, { ...filterOf(this.#cluster, all), ...rowOf(all) }));
        }
        checkOptions("read", more, ["from", ...readOptionNames]);
        return new FoundInStream(this.#events(`${streamPath(what)}/events`, more, { from: more.from }));
    }
    /**
     * Reads the events that match any item. `streams`, `category` and `stream_prefix` restrict the search, so that
     * the token needs read permission only for those streams.
     */
    query(items, options = {}) {
        checkOptions("query", options, ["after", ...readOptionNames]);
        const query = queryOf(items);
        this.#cluster.settings.pinned.checkQuery(query);
        return new Found(this.#events("/v1/query", options, {}, { query }));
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
    /**
     * Yields the result of `rowsPage` now, and again whenever it has changed, without downloading the other rows. The loop
     * ends only by `break` or an exception.
     */
    followPage(projection, options = {}) {
        return followPage(this.#cluster, projection, options);
    }
    #store(checkpoint) {
        return typeof checkpoint === "string" ? this.#platform.checkpoint(checkpoint) : checkpoint;
    }
    // Decisions, workers and workflows.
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
    /**
     * Returns the state of an aggregate, and the position at which it was read. The read is linearizable, or a session read.
     *
     * If deciding is slow or has side effects, as a call to a language model does, pass the result's `read` to `append` as
     * `decidedOn`.
     */
    load(aggregate, options) {
        return load(this.#cluster, aggregate, options);
    }
    /**
     * Returns the selected events that were appended since a read, and a new read that includes them.
     *
     * If selected events were erased, deleted or upcast, or the log was restored, new events do not describe the change. It
     * then throws `ConditionFailed` or `LogChanged`, and you must load the state again.
     */
    missed(read, options = {}) {
        return missed(this.#cluster, read, options);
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
        return define(this, this.#cluster, name, options);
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
    // Reads of single events, names and counts.
    /** Returns the event at a position of the log, or throws `NotFound`. */
    event(position, options) {
        return readEvent(this.#cluster, apiPath("events", position), options, position);
    }
    /** Returns the event with a version of a stream, or throws `NotFound`. */
    eventAt(stream, version, options) {
        return readEvent(this.#cluster, apiPath("streams", stream, "events", version), options);
    }
    /** Returns the event with an id in a stream, or throws `NotFound`. */
    eventById(stream, id, options) {
        return readEvent(this.#cluster, apiPath("streams", stream, "ids", id), options);
    }
    /** Returns all row changes that the event at a position caused. */
    eventChanges(position, options) {
        return eventChanges(this.#cluster, position, options);
    }
    /** Returns the delivery status of the event at a position in each consumer group. */
    async eventGroups(position, options) {
        return send(this.#cluster, eventCall(apiPath("events", position, "groups"), position, signalOf("eventGroups", options)));
    }
    /** Returns a signed proof that the event at a position is in the log. The client does not verify it; the CLI can. */
    async receipt(position, options) {
        const call = eventCall(apiPath("receipts", position), position, signalOf("receipt", options));
        return (await this.#cluster.request(call)).text;
    }
    /** Returns the current version of a stream, or 0 if the stream does not exist. */
    head(stream, options) {
        return streamVersion(this.#cluster, stream, options);
    }
    /** Lists streams and their versions, ordered by name. */
    streams(options = {}) {
        return listStreams(this.#cluster, options);
    }
    /** Lists the event types, tags or categories in use, with their event counts. */
    names(kind, options = {}) {
        return listNames(this.#cluster, kind, options);
    }
    /** Counts the events that match a filter, in total and per time bucket. */
    count(options = {}) {
        return countEvents(this.#cluster, options);
    }
    /** Returns the name and the permissions of the client's token. */
    async whoAmI(options) {
        return send(this.#cluster, { path: "/v1/whoami", signal: signalOf("whoAmI", options) });
    }
    // Reads of projection rows and stream states.
    /**
     * Returns a row of a projection, or throws `NotFound`. If `failed` is set, the row stopped at an event that could not be
     * applied, and its state is out of date. `origins` adds the events that set each value.
     */
    row(projection, key, options = {}) {
        return readRow(this.#cluster, projection, key, options);
    }
    /**
     * Iterates over the rows of a projection in key order, all as of the same position. With `index`, each page is current,
     * so a row whose indexed fields change meanwhile may be missed or repeated.
     */
    rows(projection, options = {}) {
        return listRows(this.#cluster, projection, options);
    }
    /** Returns one page of rows, for cursor-based pagination. */
    rowsPage(projection, options = {}) {
        return rowsPage(this.#cluster, projection, options);
    }
    /** Iterates over the events of a row, oldest first, each with the state after it. */
    rowHistory(projection, key, options = {}) {
        return rowHistory(this.#cluster, projection, key, options);
    }
    /** Returns the data of a stream's events, merged in order (RFC 7396). It needs no projection. */
    streamState(stream, options = {}) {
        return streamState(this.#cluster, stream, options);
    }
    // Definition and status of projections.
    /**
     * Creates or updates a projection, and waits until it is live. It is idempotent. An invalid one throws `BadDefinition`.
     *
     * The rules receive the schema versions that this client pins, unless the definition states others in `schemas`.
     *
     * If new rules need more of deleted events than was retained, and totals would lose their contribution, the node rejects
     * the change with the code `drops-deleted`, unless `dropDeleted` is set. Nodes before 0.8 do not ask.
     */
    async defineProjection(name, definition, options = {}) {
        checkOptions("defineProjection", options, ["wait", "force", "dropDeleted", "signal"]);
        const { wait = true, force, dropDeleted, signal } = options;
        const path = withQuery(apiPath("projections", name), {
            force: force || undefined,
            drop_deleted: dropDeleted || undefined,
        });
        const defined = await send(this.#cluster, writeCall("PUT", path, definition, signal));
        if (!wait || defined.state === "live")
            return defined;
        await this.waitLive(name, defined.generation, { signal });
        return { ...defined, state: "live" };
    }
    /**
     * Waits until a generation (one build) of a projection serves reads and enforces its guards. It throws a `CairnError` with
     * the code `not-live` if another definition has replaced it, or if an event blocks it. A later build of the same
     * definition, such as the one that an erasure starts, counts as that generation. So does the live generation if it has
     * that definition and the build is dropped.
     */
    async waitLive(name, generation, options) {
        const signal = signalOf("waitLive", options);
        const call = { path: apiPath("projections", name), headers: { "cairn-awaited": String(generation) }, signal };
        await poll(() => send(this.#cluster, call), (status) => isLive(status, generation), signal);
    }
    /** Applies a definition to stored events for a limited time and returns the first rows. It stores nothing. */
    tryProjection(definition, options = {}) {
        return tryProjection(this.#cluster, definition, options);
    }
    /** Returns the definition and the status of a projection. */
    async projection(name, options) {
        return send(this.#cluster, { path: apiPath("projections", name), signal: signalOf("projection", options) });
    }
    /** Returns all projections, ordered by name. */
    async projections(options) {
        const call = { path: "/v1/projections", signal: signalOf("projections", options) };
        return (await send(this.#cluster, call)).projections;
    }
    /** Deletes a projection with its rows and guards. `NotFound` can also mean that a retried attempt deleted it. */
    async deleteProjection(name, options) {
        return send(this.#cluster, writeCall("DELETE", apiPath("projections", name), undefined, signalOf("deleteProjection", options)));
    }
    // The schema registry.
    /**
     * Registers the next schema version of an event type permanently, and waits until it is active, which may require
     * rebuilding projections. It is idempotent.
     */
    async registerSchema(type, version, registration, options = {}) {
        checkOptions("registerSchema", options, ["wait", "force", "dropDeleted", "signal"]);
        const { wait = true, force, dropDeleted, signal } = options;
        const path = withQuery(apiPath("types", type, "schemas", version), {
            stop_rows: force || undefined,
            drop_deleted: dropDeleted?.join(",") || undefined,
        });
        const registered = await send(this.#cluster, writeCall("PUT", path, registration, signal));
        if (!wait || !registered.pending)
            return registered;
        if (registered.release) {
            const call = { path: apiPath("releases", registered.release), signal };
            await poll(() => send(this.#cluster, call), isReleased, signal);
        }
        else {
            await poll(() => this.types({ signal }), (types) => isActive(types, type, version), signal);
        }
        return { ...registered, pending: false };
    }
    /** Reports how a schema would affect stored events, projections and writers. It registers nothing. */
    async trySchema(type, version, registration, options) {
        const path = `${apiPath("types", type, "schemas", version)}?dry_run=true`;
        return send(this.#cluster, {
            ...writeCall("PUT", path, registration, signalOf("trySchema", options)),
            write: false,
        });
    }
    /** Returns a schema version as it was registered. */
    async schema(type, version, options) {
        return send(this.#cluster, {
            path: apiPath("types", type, "schemas", version),
            signal: signalOf("schema", options),
        });
    }
    /** Returns the event types that have schemas, with their versions. */
    async types(options) {
        const call = { path: "/v1/types", signal: signalOf("types", options) };
        return (await send(this.#cluster, call)).types;
    }
    // Deletion and expiry of streams, and erasure of payloads.
    /** Permanently deletes a stream. Use `truncate` to delete only its oldest events. */
    delete(stream, options = {}) {
        return deleteStream(this.#cluster, stream, options);
    }
    /** Permanently deletes every stream whose name begins with `prefix`. It works in batches, so repeat it after an error. */
    deleteStreams(prefix, options = {}) {
        return deleteStreams(this.#cluster, prefix, options);
    }
    /** Permanently deletes the events of a stream whose versions are below `before`. */
    truncate(stream, options) {
        return truncate(this.#cluster, stream, options);
    }
    /** Reports what `delete` or `truncate` would remove. It changes nothing. */
    async planDeletion(stream, options = {}) {
        return send(this.#cluster, deleteCall(stream, options, true));
    }
    expire(category, after, options) {
        const signal = signalOf("expire", options);
        const path = apiPath("expiry", category);
        return send(this.#cluster, after === null ? { method: "DELETE", path, write: true, signal } : slowWriteCall("PUT", path, { after }, signal));
    }
    /** Reports how many streams an expiry rule would delete now. It changes nothing. */
    async planExpiry(category, after, options) {
        const path = `${apiPath("expiry", category)}?dry_run=true`;
        return send(this.#cluster, {
            ...slowWriteCall("PUT", path, { after }, signalOf("planExpiry", options)),
            write: false,
        });
    }
    /** Returns all expiry rules. */
    async expiry(options) {
        return send(this.#cluster, { path: "/v1/expiry", signal: signalOf("expiry", options) });
    }
    /**
     * Permanently erases the data and metadata of the selected events. Stream names, types, ids, tags and `reason` remain in
     * the log, so they must not contain personal data.
     */
    async erase(request, options = {}) {
        checkOptions("erase", options, ["endProcesses", "wait", "key", "signal"]);
        const { wait, key = newId(), signal } = options;
        const body = erasureBody(request, options);
        const call = slowWriteCall("POST", "/v1/erasures", body, signal);
        const erasure = await send(this.#cluster, {
            ...call,
            headers: { "idempotency-key": key },
            place: highest(request.positions),
        }).catch(explainEndProcesses);
        return wait ? awaitErasure(this, body, erasure, signal) : erasure;
    }
    /** Reports what `erase` would erase, and the affected projections, groups and processes. It changes nothing. */
    planErasure(request, options = {}) {
        return planErasure(this.#cluster, request, options);
    }
    /** Returns an erasure with the progress of each node. */
    async erasure(id, options) {
        return send(this.#cluster, { path: apiPath("erasures", id), signal: signalOf("erasure", options) });
    }
    /** Returns all erasures, oldest first, without their progress. */
    async erasures(options) {
        const call = { path: "/v1/erasures", signal: signalOf("erasures", options) };
        return wholeList(this.#cluster, "erasures", call);
    }
    // Management of consumer groups and their parked (dead-lettered) events.
    /** Creates or updates a consumer group, such as `{ match: { category: "order" }, start: "beginning" }`. */
    async defineGroup(name, definition, options) {
        return send(this.#cluster, writeCall("PUT", apiPath("groups", name), definition, signalOf("defineGroup", options)));
    }
    /** Returns the definition and the backlog of a group. */
    async group(name, options) {
        return send(this.#cluster, { path: apiPath("groups", name), signal: signalOf("group", options) });
    }
    /** Lists all groups, ordered by name. */
    groups(options) {
        return list(this.#cluster, "groups", { path: "/v1/groups", signal: signalOf("groups", options) });
    }
    /** Deletes a group and its progress. `NotFound` can also mean that a retried attempt deleted it. */
    async deleteGroup(name, options) {
        return send(this.#cluster, writeCall("DELETE", apiPath("groups", name), undefined, signalOf("deleteGroup", options)));
    }
    /** Stops deliveries. Workers can still acknowledge the events that they have. */
    async pauseGroup(name, options) {
        return send(this.#cluster, writeCall("POST", apiPath("groups", name, "pause"), {}, signalOf("pauseGroup", options)));
    }
    /** Resumes the deliveries of a paused group. */
    async resumeGroup(name, options) {
        return send(this.#cluster, writeCall("POST", apiPath("groups", name, "resume"), {}, signalOf("resumeGroup", options)));
    }
    /** Restarts a group after `{ position }` or from `{ time }`, once no event is in flight. It discards the parked events. */
    async seekGroup(name, to, options) {
        const call = slowWriteCall("POST", apiPath("groups", name, "seek"), to, signalOf("seekGroup", options));
        return send(this.#cluster, { ...call, once: true, place: part(to.position) }); // a second seek would redeliver events again
    }
    /** Lists the parked events of a group with their reasons, in log order. */
    parked(group, options) {
        return list(this.#cluster, "parked", {
            path: apiPath("groups", group, "parked"),
            signal: signalOf("parked", options),
        });
    }
    /** Lists the events that are waiting for a retry, earliest first. */
    delayed(group, options) {
        return list(this.#cluster, "delayed", {
            path: apiPath("groups", group, "delayed"),
            signal: signalOf("delayed", options),
        });
    }
    /** Redelivers the parked events at these positions, or `"all"`. Returns their number. */
    async retryParked(group, positions, options) {
        return resolveParked(this.#cluster, apiPath("groups", group, "parked", "retry"), positions, signalOf("retryParked", options));
    }
    /** Acknowledges the parked events at these positions, or `"all"`, without handling them. Returns their number. */
    async dropParked(group, positions, options) {
        return resolveParked(this.#cluster, apiPath("groups", group, "parked", "drop"), positions, signalOf("dropParked", options));
    }
    // The cluster and the connection.
    /** Returns the position of the latest event, as `position@log`. Pass it as `after` to subscribe to new events only. */
    async position() {
        const { position, log } = await this.#cluster.request({ path: "/v1/types" }); // this route requires no permission
        return `${position}@${log}`;
    }
    /** Whether the client was created with the option `sessionReads`. */
    get sessionReads() {
        return this.#cluster.settings.sessionReads;
    }
    /**
     * Returns a short text that covers everything that this client has written or read. Pass it to `resumeSession` in another
     * process, for example through a cookie. It grants no access.
     */
    sessionToken() {
        return this.#cluster.session.token();
    }
    /**
     * Makes all later session reads of this client reflect what a `sessionToken` covers. An empty token has no effect.
     *
     * The token may come from an untrusted source, because a forged one does not affect other calls. It throws `InvalidRequest`,
     * or `LogChanged` if a restore has lost its position or it is from another cluster. Discard the token then, and continue.
     */
    async resumeSession(token, options) {
        const signal = signalOf("resumeSession", options);
        if (token)
            await this.#cluster.session.resume(token, signal);
    }
    /** Returns the status of the cluster, as one node sees it. */
    cluster() {
        return send(this.#cluster, { path: "/v1/cluster" });
    }
    /**
     * Sends any other request of the API, such as `request("GET", "/v1/projections")`, and returns the
     * response. A POST that may have succeeded is not repeated, unless it has an Idempotency-Key header. Neither
     * is a change to the cluster's size or members.
     */
    async request(method, path, body, options = {}) {
        return send(this.#cluster, rawCall(this.#cluster, method, path, body, options));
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
