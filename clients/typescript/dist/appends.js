import { mayStillSucceed, noteRefused } from "./answers.js";
import { abortable, pause } from "./attempt.js";
import { Batches } from "./batches.js";
import { AlreadySettled, ConditionFailed, IdReused, LeaseLost, OutcomeUnknown } from "./errors.js";
import { parse, stringify } from "./json.js";
import { Lines } from "./lines.js";
import { Refusal } from "./refusal.js";
import { mayHoldLater } from "./retries.js";
import { isUnderWay } from "./settling.js";
import { currentTrace } from "./trace.js";
/**
 * The largest append that shares a connection. A larger one gains nothing by it, and would delay
 * the others.
 */
const largestShared = 64 << 10;
/** So many appends, one after the other, justify a shared connection too. */
const manyAppends = 100;
/**
 * After a node, or a proxy before it, has refused a shared connection, it is tried again after so
 * many milliseconds.
 */
const tryAgain = 30_000;
/**
 * So many appends are in progress at once: as requests of their own, and on a shared connection. The others wait for their
 * turn, and no time limit runs meanwhile.
 */
const mostRequests = 64;
const mostLines = 256;
/** Has events appended: each by a request of its own, or on a connection that all appends share. */
export class Appends {
    #cluster;
    /** In progress. */
    #open = 0;
    /** Appends that wait for their turn, each with the function that begins it. */
    #waiting = new Set();
    #total = 0;
    #lines;
    #batches;
    /** Nodes to which no connection can be shared, and until when. */
    #unshared = new Map();
    constructor(cluster) {
        this.#cluster = cluster;
    }
    /**
     * Appends. What answers a delivery is tried for as long as the handler may go on: its work would be
     * lost otherwise.
     */
    async append(append, context) {
        const { settles = [], signal } = context;
        for (let wait = 20;; wait = Math.min(2 * wait, 1_000)) {
            try {
                return await this.#append(append, context);
            }
            catch (error) {
                if (settles.length > 0)
                    noteRefused(error);
                if (!mayStillSucceed(error) || !settles.some(isUnderWay))
                    throw error;
            }
            await pause(wait * (1 + Math.random()), signal);
        }
    }
    async #append(append, { key, place, signal }) {
        signal?.throwIfAborted();
        const body = stringify(append);
        const ids = append.events.flatMap((event) => event.id ?? []);
        // Until it is known whether nodes accept the trace in the events, it is in the header.
        const headers = { ...currentTrace(), ...(key !== undefined && { "idempotency-key": key }) };
        const call = {
            method: "POST",
            path: "/v1/append",
            headers,
            body,
            write: true,
            ids,
            signal,
            ...(place && { place }),
        };
        await this.#turn(signal);
        this.#total++;
        try {
            const log = this.#cluster.history.logFor(place ?? { position: 0, log: "" }, true);
            const node = this.#cluster.nodes.pick(true);
            const shared = key === undefined && body.length <= largestShared ? this.#shared(node, log, append) : undefined;
            let first;
            try {
                const appended = shared && (await abortable(shared.send(body), signal));
                if (appended) {
                    this.#cluster.history.see(log, appended.last_position);
                    return appended;
                }
            }
            catch (error) {
                signal?.throwIfAborted();
                // The problem of a wrong append names its place among the lines. That of a request of its
                // own says more.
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
    /** Waits until few enough appends are in progress. */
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
    /** Ends an append: the next ones take its place. */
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
    /**
     * Appends. While the outcome is unknown, it repeats the append: only an answer to the same append
     * tells what became of it.
     */
    async untilKnown(append, context) {
        const begun = Date.now();
        let unknown;
        for (let wait = 20;; wait = Math.min(2 * wait, 1_000)) {
            try {
                return await this.append(append, context);
            }
            catch (error) {
                if (error instanceof OutcomeUnknown)
                    unknown = error;
                else if (!unknown || isForGood(error))
                    throw error;
                if (Date.now() - begun >= this.#cluster.settings.retryFor)
                    throw unknown;
            }
            await pause(wait * (1 + Math.random()), context.signal);
        }
    }
    /** Returns what concurrent appends share; undefined = this one is a request of its own. */
    #shared(node, log, append) {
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
        // A query can take long to decide, and would hold up the others.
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
    /** Ends the shared connection when all its appends are answered. */
    close() {
        this.#lines?.retire();
    }
}
/** Reports whether the refusal of a repeated append also holds for earlier attempts that may still arrive. */
function isForGood(error) {
    const kinds = [IdReused, ConditionFailed, LeaseLost, AlreadySettled];
    return kinds.some((kind) => error instanceof kind) && !mayHoldLater(error);
}
