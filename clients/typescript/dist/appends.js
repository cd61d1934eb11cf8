import { isRefused, mayStillSucceed, noteRefused } from "./answers.js";
import { abortable, pause } from "./attempt.js";
import { Batches } from "./batches.js";
import { AlreadySettled, ConditionFailed, IdReused, LeaseLost, OutcomeUnknown, Problem } from "./errors.js";
import { parse, stringifyEvents } from "./json.js";
import { Lines } from "./lines.js";
import { Refusal } from "./refusal.js";
import { mayHoldLater } from "./retries.js";
import { isUnderWay } from "./settling.js";
import { currentTrace } from "./trace.js";
/** The largest append that uses a shared connection. A larger one would gain nothing and delay the others. */
const largestShared = 64 << 10;
/** The number of sequential appends after which a shared connection is opened. */
const manyAppends = 100;
/** Milliseconds until a shared connection is tried again after a node or a proxy has rejected one. */
const tryAgain = 30_000;
/**
 * The maximum number of appends in flight, as separate requests and on a shared connection. Further appends are queued,
 * and their timeouts start when they leave the queue.
 */
const mostRequests = 64;
const mostLines = 256;
/** The size in bytes of the largest request body that nodes accept for an append. */
const largestBody = 3 << 20;
/**
 * Returns the body of an append, and the trace context for its headers. If the copies of that context in the events make
 * the body too large, only the header has the traceparent, and the node copies it to the events.
 */
function encodeTraced(append) {
    const body = stringifyEvents(append);
    const trace = currentTrace();
    const { traceparent } = trace;
    // A UTF-16 code unit takes at most three bytes.
    const fits = () => 3 * body.length <= largestBody || new TextEncoder().encode(body).length <= largestBody;
    if (traceparent === undefined || fits())
        return { body, trace };
    const untraced = (event) => event.traceparent === traceparent ? { ...event, traceparent: undefined, tracestate: undefined } : event;
    const events = append.events.map(untraced);
    const timers = append.timers?.map((timer) => ({ ...timer, events: timer.events.map(untraced) }));
    return { body: stringifyEvents({ ...append, events, ...(timers && { timers }) }), trace: { traceparent } };
}
/** Sends appends, either as separate requests or over a shared connection. */
export class Appends {
    #cluster;
    /** The number of appends in flight. */
    #open = 0;
    /** The functions that start the queued appends. */
    #waiting = new Set();
    #total = 0;
    #lines;
    #batches;
    /** By node, the time until which appends do not share a connection. */
    #unshared = new Map();
    constructor(cluster) {
        this.#cluster = cluster;
    }
    /**
     * An append that acknowledges a delivery is retried while the worker has the lease, so that the handler's work is not
     * lost.
     */
    async append(append, context) {
        const { settles = [], signal } = context;
        // After a permanent rejection the worker parks the event and gives up its lease, so no earlier attempt can still commit.
        const { isConclusive = (problem) => isRefused(problem) || !mayHoldLater(problem) } = context;
        let unknown;
        for (let wait = 20;; wait = Math.min(2 * wait, 1_000)) {
            try {
                const appended = await this.#append(append, context);
                if (appended.deleted)
                    this.#cluster.session.noteUnplaced(); // the position of a duplicate precedes the deletion
                return appended;
            }
            catch (error) {
                if (settles.length > 0)
                    noteRefused(error);
                if (error instanceof OutcomeUnknown)
                    unknown = error;
                if (signal?.aborted || (error instanceof Problem && isConclusive(error)))
                    throw error;
                if (!mayStillSucceed(error) || !settles.some(isUnderWay))
                    throw unknown ?? error;
            }
            await pause(wait * (1 + Math.random()), signal);
        }
    }
    async #append(append, context) {
        const { key, isAnswer, place, signal, isConclusive } = context;
        signal?.throwIfAborted();
        const { body, trace } = encodeTraced(append);
        const ids = append.events.flatMap((event) => event.id ?? []);
        // Also send the trace context as a header, because events omit it until the cluster is known to support that field.
        const headers = {
            ...trace,
            ...(key !== undefined && { "idempotency-key": key }),
            ...(isAnswer && key !== undefined && { "cairn-answer-key": encodeURIComponent(key) }),
        };
        const call = {
            method: "POST",
            path: "/v1/append",
            headers,
            body,
            write: true,
            ids,
            isConclusive,
            signal,
            ...(place && { place }),
        };
        await this.#turn(signal);
        this.#total++;
        try {
            const log = this.#cluster.history.logFor(place ?? { position: 0, log: "" }, true);
            const node = this.#cluster.nodes.pick(true);
            // A shared connection cannot carry the warning about a pattern.
            const mayWarn = body.includes("*") && JSON.stringify(append.conditions ?? []).includes("*");
            const mayShare = key === undefined && body.length <= largestShared && !mayWarn;
            const shared = mayShare ? this.#shared(node, log, append) : undefined;
            let first;
            try {
                const appended = shared && (await abortable(shared.send(body), signal));
                if (appended) {
                    this.#cluster.history.see(log, appended.last_position);
                    return appended;
                }
            }
            catch (error) {
                if (signal?.aborted)
                    this.#cluster.session.noteUnplaced(); // the append may still commit
                signal?.throwIfAborted();
                // An invalid append is resent separately, because the error would otherwise refer to a line of the shared
                // request.
                const wrong = error instanceof Refusal && [400, 413].includes(error.problem.document.status);
                if (!wrong)
                    first = { node, error };
            }
            return parse((await this.#cluster.request(call, first)).text);
        }
        finally {
            this.#leave();
        }
    }
    /** Waits until the number of appends in flight is below the limit. */
    async #turn(signal) {
        if (this.#open < this.#most) {
            this.#open++;
            return;
        }
        let begin = () => undefined;
        const turn = new Promise((resolve) => {
            begin = resolve;
        });
        this.#waiting.add(begin);
        try {
            await abortable(turn, signal);
        }
        catch (error) {
            if (!this.#waiting.delete(begin))
                this.#leave();
            throw error;
        }
    }
    get #most() {
        return this.#lines?.usable ? mostLines : mostRequests;
    }
    /** Records that an append has finished, and starts queued ones. */
    #leave() {
        this.#open--;
        for (const next of this.#waiting) {
            if (this.#open >= this.#most)
                return;
            this.#open++;
            this.#waiting.delete(next);
            next();
        }
    }
    /** Repeats an append while its outcome is unknown, because only a response to the same append reveals the outcome. */
    async untilKnown(append, context, conflictIsFinal) {
        const isConclusive = (error) => error instanceof ConditionFailed
            ? conflictIsFinal || !mayHoldLater(error)
            : [IdReused, LeaseLost, AlreadySettled].some((kind) => error instanceof kind);
        const begun = Date.now();
        let unknown;
        for (let wait = 20;; wait = Math.min(2 * wait, 1_000)) {
            try {
                return await this.append(append, { ...context, isConclusive });
            }
            catch (error) {
                if (error instanceof OutcomeUnknown)
                    unknown = error;
                else if (!unknown || isConclusive(error))
                    throw error;
                if (Date.now() - begun >= this.#cluster.settings.retryFor)
                    throw unknown;
            }
            await pause(wait * (1 + Math.random()), context.signal);
        }
    }
    /** Returns the shared connection or batch for an append, or undefined if it needs a separate request. */
    #shared(node, log, append) {
        if (append.timers || append.cancel_timers)
            return undefined;
        const lines = this.#lines;
        if (lines?.usable && lines.node === node && lines.log === log)
            return lines;
        const concurrent = this.#open > 1;
        if (!concurrent && this.#total <= manyAppends)
            return undefined;
        if (this.#cluster.transport.exchange && (this.#unshared.get(node) ?? 0) < Date.now()) {
            if (!lines || lines.over || lines.node !== node || lines.log !== log)
                this.#connect(node);
            return undefined;
        }
        // A query condition can be slow, and would delay the whole batch.
        if (!concurrent || append.conditions?.some((condition) => "query" in condition))
            return undefined;
        if (!this.#batches?.fits(node, log))
            this.#batches = new Batches(this.#cluster, node);
        return this.#batches;
    }
    #connect(node) {
        this.#lines?.retire();
        const lines = new Lines(this.#cluster, node);
        this.#lines = lines;
        lines.run().catch(() => this.#unshared.set(node, Date.now() + tryAgain));
    }
    /** Closes the shared connection once its appends have completed. */
    close() {
        this.#lines?.retire();
    }
}
