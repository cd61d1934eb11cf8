import { Attempt, abortable } from "./attempt.js";
import { needsKey, withKey } from "./call.js";
import { LogChanged, Unauthenticated } from "./errors.js";
import { History } from "./history.js";
import { parse } from "./json.js";
import { checkedHeader, checkNames } from "./names.js";
import { Nodes } from "./nodes.js";
import { BadResponse, OtherLog, Refusal, refusalOf } from "./refusal.js";
import { messageOf, Retries } from "./retries.js";
import { isPlaced, isSessionRead, Session } from "./session.js";
import { SharedReads } from "./sharedreads.js";
import { newId } from "./uuid.js";
/** The slowest acceptable upload, in bytes per millisecond. It extends the timeout of large requests. */
const uploadRate = 256;
/** The number of requests that measure the distance of a node. The fastest counts, because one may have to connect. */
const samples = 3;
/** How long a node may take to report its status, in milliseconds. */
const statusLimit = 2_000;
/** Routes requests to nodes, and holds the state that all calls of a client share. */
export class Cluster {
    settings;
    nodes;
    history = new History((node) => this.#state(node));
    session = new Session(this.history, (call) => this.#send(call));
    transport;
    turns = new Map();
    reads = new SharedReads(this);
    #lastWarning = "";
    /** A random ID for cache keys, so that clients that share an `Aggregate` do not get each other's states. */
    id = crypto.getRandomValues(new Uint32Array(3)).join();
    /** Caches the definitions of the projections whose rows `decide` has read, by name and log ID. */
    projections = new Map();
    /**
     * Whether the last read of a decision returned a basis, the token with which an append checks that the read is still
     * current. If so, the next decision can start with a local read, which may be stale.
     */
    hasBasis = false;
    /** The Cairn-Schemas header. Nodes need all pins, because a renamed type may be pinned under another name. */
    pins;
    constructor(settings, transport) {
        this.settings = settings;
        this.transport = transport;
        this.nodes = new Nodes(settings.nodes, settings.fixed, this.history);
        if (settings.fixed && settings.sessionReads) {
            for (const node of settings.nodes)
                this.nodes.noteReady(node, 0); // keep the order while the first measurements arrive
        }
        const pins = Object.entries(settings.schemas).map(([type, number]) => `${encodeURIComponent(type)}:${number}`);
        this.pins = pins.join() || "none";
    }
    /** Sends a request, with retries and failover. `first` is a failed attempt that the caller has already made. */
    async request(call, first) {
        checkNames(call.path);
        if (this.settings.sessionReads && isSessionRead(call))
            return this.session.read(call);
        try {
            const answer = await this.#send(call, first);
            if (call.write && !answer.position)
                this.session.noteUnplaced();
            return answer;
        }
        catch (error) {
            if (call.write && !isPlaced(error))
                this.session.noteUnplaced();
            throw error;
        }
    }
    /** Makes the attempts of `request`, without changing the consistency of the call. */
    async #send(call, first) {
        this.tend();
        const log = this.history.logFor(call.place ?? { position: 0, log: "" }, call.write ?? false);
        const retries = new Retries(this, call);
        // An attempt may arrive after its retry has returned, and must then not take effect again.
        const key = needsKey(call) ? newId() : undefined;
        let failed = first;
        for (;;) {
            const node = retries.next(failed?.node);
            try {
                if (failed)
                    throw failed.error;
                const sent = key === undefined ? call : withKey(call, key, !retries.isUnknown);
                // The client may have learned the log ID, and the node's address, since the call began.
                const answer = await this.attempt(node, sent, log || this.history.newest);
                this.history.see(answer.log, answer.position);
                return answer;
            }
            catch (error) {
                failed = undefined;
                await retries.again(error);
            }
        }
    }
    /** Sends a request to one node, and checks the log ID of its response. */
    async attempt(node, call, log) {
        const answer = (call.shares && (await this.reads.read(node, call, log))) || (await this.#exchange(node, call, log));
        const { refusal } = answer;
        await this.meet(node, answer.log || refusal?.problem.log, log, refusal === undefined && call.write);
        this.history.raiseFloor({ log: answer.log, position: answer.applied });
        if (call.awaitsFloor && refusal?.problem.code === "beyond-end")
            this.history.noteFloorLost();
        if (refusal && !(call.mayBeMissing && refusal.problem.code === "not-found"))
            throw refusal;
        this.nodes.answered(node, answer.leader);
        return answer;
    }
    /** Throws unless a response's log ID is the known one or a successor. `written` means that the request has changed that log. */
    async meet(node, log, named, written = false) {
        try {
            await this.history.meet(node, log, named);
        }
        catch (error) {
            if (error instanceof LogChanged)
                throw new OtherLog(error, written);
            throw new BadResponse(`${node} did not report the ancestors of its log: ${messageOf(error)}`, { cause: error });
        }
    }
    /** Performs one HTTP exchange. A `background` request does not keep the process alive. */
    async #exchange(node, call, log = "", background = false) {
        const limit = call.limit ?? this.settings.attemptTimeout;
        const headers = await this.headers(log, call); // a token callback must not count towards the timeout
        const attempt = new Attempt(node, limit + (call.body?.length ?? 0) / uploadRate, call.signal);
        const { method = "GET", path, body } = call;
        try {
            const response = await this.open(node, {
                method,
                path,
                headers,
                body,
                signal: attempt.signal,
                background,
            });
            const text = await textOf(response, () => attempt.expect(limit));
            attempt.done();
            const rewritten = response.header("cairn-rewritten");
            return {
                node,
                text,
                log: response.header("cairn-log") ?? "",
                position: Number(response.header("cairn-position") ?? 0),
                applied: Number(response.header("cairn-applied") ?? 0),
                rewritten: rewritten === undefined ? undefined : Number(rewritten),
                systemVersions: response.header("cairn-system-versions"),
                leader: response.header("cairn-leader"),
                refusal: response.status >= 300 ? refusalOf(node, response, text) : undefined,
            };
        }
        catch (error) {
            // The abort reason is more specific than the transport's error.
            if (attempt.signal.aborted)
                throw attempt.signal.reason;
            attempt.breakOff(error);
            throw error;
        }
    }
    /** Sends a request, and returns once the response headers arrive. The caller must check the log ID. */
    async open(node, request) {
        const name = Math.random().toString(36).slice(2);
        const response = await this.transport.send(node, {
            ...request,
            headers: { ...request.headers, "cairn-request": name },
        });
        // A faulty proxy may deliver the response to a different request.
        const other = response.header("cairn-request");
        if (other !== undefined && other !== name)
            throw new BadResponse(`${node} sent the response to another request`);
        const warning = response.header("cairn-warning");
        if (warning && warning !== this.#lastWarning) {
            this.#lastWarning = warning;
            console.warn(`cairn: ${warning}`);
        }
        return response;
    }
    /** Returns the request headers. An empty `log` omits Cairn-Log. */
    async headers(log, call) {
        const given = this.settings.token;
        const token = typeof given === "function" ? await abortable(tokenFrom(given), call.signal) : given;
        const headers = { ...call.headers };
        if (call.body !== undefined)
            headers["content-type"] ??= "application/json";
        if (token)
            headers["authorization"] = `Bearer ${token}`;
        if (log)
            headers["cairn-log"] = log;
        if (call.awaitsFloor)
            headers["cairn-session"] = "true";
        const defines = call.body !== undefined && call.path?.startsWith("/v1/projections/");
        if (defines || call.path?.startsWith("/v1/append"))
            headers["cairn-schemas"] = this.pins;
        for (const [name, value] of Object.entries(headers))
            headers[name] = checkedHeader(name, value);
        return headers;
    }
    /** Refreshes the membership, probes failed nodes and measures distances in the background. */
    tend() {
        for (const node of this.nodes.due()) {
            this.#learn(node).catch(() => this.nodes.failed(node));
        }
        if (!this.settings.sessionReads)
            return;
        for (const node of this.nodes.toMeasure()) {
            this.#measure(node).catch(() => this.nodes.noteUnready(node));
        }
    }
    /** Records the round-trip time of a node, or throws if the node is not ready. */
    async #measure(node) {
        const limit = Math.min(this.settings.attemptTimeout, statusLimit);
        let fastest = limit;
        for (let sample = 0; sample < samples; sample++) {
            const begun = performance.now();
            const { refusal } = await this.#exchange(node, { path: "/readyz", limit }, "", true);
            if (refusal)
                throw refusal;
            fastest = Math.min(fastest, performance.now() - begun);
        }
        this.nodes.noteReady(node, fastest);
    }
    /** Refreshes the membership from a node, or throws if that node belongs to another cluster. */
    async #learn(node) {
        const { leadersNamed } = this.nodes;
        const state = await this.#state(node);
        await this.history.meet(node, state.log);
        this.nodes.answered(node);
        this.nodes.learn(state, leadersNamed);
    }
    async #state(node) {
        const limit = Math.min(this.settings.attemptTimeout, statusLimit);
        const answer = await this.#exchange(node, { path: "/v1/cluster", limit }, "", true);
        if (answer.refusal)
            throw answer.refusal;
        return parse(answer.text);
    }
}
/** Calls the token callback. Its errors are reported as a 401 `Refusal`, so that no node is marked as failed. */
async function tokenFrom(source) {
    try {
        const token = await source();
        if (typeof token !== "string")
            throw new TypeError(`it returned ${typeof token}, not a string`);
        return token.trim();
    }
    catch (cause) {
        const detail = `the token callback failed: ${messageOf(cause)}`;
        const document = { type: "urn:cairn:error:unauthenticated", title: "No token", status: 401, detail };
        throw new Refusal(Object.assign(new Unauthenticated(document), { cause }));
    }
}
/** Reads a whole body, and calls `arrived` after each chunk. */
async function textOf(response, arrived) {
    if (response.text)
        return response.text(arrived);
    let text = "";
    for await (const piece of response.pieces) {
        text += piece;
        arrived();
    }
    return text;
}
