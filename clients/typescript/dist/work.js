import { isRefused, mayStillSucceed, noteRefused, writesIn } from "./answers.js";
import { appendBody } from "./appendbody.js";
import { pause, startTimer } from "./attempt.js";
import { AlreadySettled, LeaseLost } from "./errors.js";
import { schemasOf } from "./events.js";
import { parse, stringify } from "./json.js";
import { writesOf } from "./newtimer.js";
import { Outage } from "./outage.js";
import { withQuery } from "./reading.js";
import { deliver, end, isSettled, milliseconds, reasonOf, resultOf, Settling, } from "./settling.js";
import { inTraceOf } from "./trace.js";
import { newId } from "./uuid.js";
export const workerOptionNames = ["parallel", "worker", "signal", "grace", "failed", "interrupted"];
/** How often leases are checked, in milliseconds. */
const checkEvery = 250;
/** How long a node waits for events, in milliseconds. */
const leaseWait = 10_000;
/** A worker prefetches as many events as it handles in this many milliseconds, which reduces the load on the cluster. */
const workAhead = 100;
const mostAhead = 500;
export class Work {
    #cluster;
    #appends;
    #group;
    #handle;
    #options;
    #parallel;
    #worker;
    #outage;
    #settling;
    /** On shutdown, `#asks` aborts lease requests first, and `#calls` later aborts all other requests. */
    #asks = new AbortController();
    #calls = new AbortController();
    #ready = [];
    #held = new Set();
    /** Keys whose events are being handled. */
    #keys = new Set();
    #busy = 0;
    /** The number of handler calls in progress. */
    #running = 0;
    /** How long a handler takes on average, in milliseconds. */
    #took = 0;
    /** The time of the last lease check. */
    #checked = Date.now();
    #wake = () => undefined;
    /** The kinds of warning that were already logged. */
    #warned = new Set();
    constructor(cluster, appends, group, handle, options) {
        this.#cluster = cluster;
        this.#appends = appends;
        this.#group = group;
        this.#handle = handle;
        this.#options = options;
        this.#outage = new Outage(`the worker of group ${group}`, options.interrupted);
        this.#parallel = Math.max(options.parallel ?? 1, 1);
        this.#worker = options.worker ?? newId().slice(-12);
        this.#settling = new Settling(cluster, group, this.#worker, this.#calls.signal);
    }
    /** Runs until the signal is aborted or the cluster returns a permanent error. */
    async run() {
        const { signal, grace = 10_000 } = this.#options;
        signal?.throwIfAborted();
        const stop = () => {
            this.#asks.abort(signal?.reason);
            this.#wake();
        };
        signal?.addEventListener("abort", stop);
        const keeping = setInterval(() => this.#keepLeases(), checkEvery);
        try {
            await this.#ask();
        }
        catch (error) {
            this.#asks.abort(error); // keeps the reason if it is already aborted
        }
        for (const run of this.#ready.splice(0))
            void this.#giveBack(run);
        const { reason } = this.#asks.signal;
        const late = startTimer(() => {
            for (const run of this.#held)
                run.lost.abort(reason);
        }, grace);
        let last;
        while (this.#held.size > 0) {
            // Once all handlers have returned, allow `attemptTimeout` for their results to reach the cluster, and then abort.
            if (this.#running === 0)
                last ??= startTimer(() => this.#calls.abort(reason), this.#cluster.settings.attemptTimeout);
            await this.#changed();
        }
        this.#calls.abort(reason); // cancels remaining requests, such as lease extensions
        clearTimeout(late);
        clearTimeout(last);
        clearInterval(keeping);
        signal?.removeEventListener("abort", stop);
        throw reason;
    }
    /** Resolves when a handler returns, or when the worker is done with the leased events of a key. */
    #changed() {
        return new Promise((resolve) => {
            this.#wake = resolve;
        });
    }
    /** Leases events whenever handlers will soon be free. */
    async #ask() {
        let key = newId(); // a retry with the same key receives the same events
        for (;;) {
            this.#asks.signal.throwIfAborted();
            const open = [...this.#held].reduce((sum, run) => sum + run.deliveries.length, 0);
            const ahead = this.#took > 0 ? Math.min(Math.floor((this.#parallel * workAhead) / this.#took), mostAhead) : 0;
            const most = this.#parallel + ahead;
            const idle = this.#ready.length === 0 && this.#busy < this.#parallel;
            const wanted = Math.max(most - open, idle ? this.#parallel - this.#busy : 0);
            if (wanted === 0 || (!idle && 2 * wanted < most)) {
                await this.#changed();
                continue;
            }
            try {
                const run = 1 + Math.floor(ahead / this.#parallel);
                this.#take(await this.#lease(key, { worker: this.#worker, max: wanted, run, wait: `${leaseWait}ms` }, this.#asks.signal));
                key = newId();
                this.#outage.recovered();
            }
            catch (error) {
                if (this.#asks.signal.aborted) {
                    // The aborted request may have leased events. Fetch them, so that they can be released.
                    const soon = new AbortController();
                    const limit = startTimer(() => soon.abort(error), this.#cluster.settings.attemptTimeout);
                    this.#take(await this.#lease(key, { worker: this.#worker }, soon.signal).finally(() => clearTimeout(limit)));
                    throw this.#asks.signal.reason;
                }
                if (!mayStillSucceed(error))
                    throw error;
                this.#outage.failed(error, this.#cluster.settings.retryFor);
                await pause(1_000, this.#asks.signal);
            }
        }
    }
    async #lease(key, request, signal) {
        const answer = await this.#cluster.request({
            method: "POST",
            path: withQuery(`/v1/groups/${encodeURIComponent(this.#group)}/lease`, { schema: schemasOf(this.#cluster) }),
            headers: { "idempotency-key": key },
            body: stringify(request),
            write: true,
            limit: this.#cluster.settings.attemptTimeout + (request.wait ? leaseWait : 0),
            signal,
        });
        const runs = new Map();
        const leased = parse(answer.text);
        for (const { event, key, attempt, redelivered = attempt > 1, fence, expires_in } of leased.deliveries) {
            const lease = milliseconds(expires_in);
            const name = key ?? `${event.position}`;
            const run = runs.get(name) ?? {
                deliveries: [],
                lease,
                until: Date.now() + lease,
                begun: false,
                extending: false,
                blocked: 0,
                lost: new AbortController(),
            };
            runs.set(name, run);
            const delivery = {
                group: this.#group,
                position: event.position,
                key,
                attempt,
                redelivered,
                fence,
                log: answer.log,
                signal: run.lost.signal,
            };
            run.deliveries.push({
                event: event,
                delivery: deliver(delivery, event, this.#options.inheritTags),
            });
        }
        return [...runs.values()];
    }
    #take(runs) {
        for (const run of runs) {
            this.#held.add(run);
            this.#ready.push(run);
        }
        this.#start();
    }
    /** Starts handlers for the waiting runs (leased events with the same key), up to the concurrency limit. */
    #start() {
        for (const run of [...this.#ready]) {
            const name = nameOf(run);
            if (this.#busy >= this.#parallel)
                return;
            if (this.#keys.has(name))
                continue; // redelivered while its first handler is still running
            this.#ready.splice(this.#ready.indexOf(run), 1);
            if (Date.now() > run.until) {
                this.#drop(run); // the lease has expired
                continue;
            }
            run.begun = true;
            this.#busy++;
            this.#keys.add(name);
            void this.#handleRun(run).then(() => {
                this.#busy--;
                this.#keys.delete(name);
                this.#start();
                this.#drop(run);
            });
        }
    }
    /** Stops tracking the leased events of one key, after they were handled or released. */
    #drop(run) {
        this.#held.delete(run);
        this.#wake();
    }
    /** Handles the leased events of one key in order, until one fails. The consumer group then redelivers the rest. */
    async #handleRun(run) {
        for (let next = run.deliveries[0]; next; next = run.deliveries[0]) {
            if (this.#asks.signal.aborted && !run.lost.signal.aborted)
                return this.#giveBack(run);
            const begun = Date.now();
            const done = await this.#handleOne(run, next.event, next.delivery);
            end(next.delivery);
            const took = Math.max(Date.now() - begun, 0.1);
            this.#took += (took - this.#took) / (this.#took > 0 ? 8 : 1);
            if (!done)
                return;
            run.deliveries.shift();
            this.#wake();
        }
    }
    /** Handles an event, and reports whether it was acknowledged. */
    async #handleOne(run, event, delivery) {
        this.#running++;
        const handled = await this.#answer(event, delivery).catch((error) => ({ error }));
        this.#running--;
        this.#wake();
        if ("error" in handled) {
            this.#failed(event, handled.error);
            const result = outcomeOf(handled.error);
            const isInterrupted = this.#asks.signal.aborted && delivery.signal.aborted;
            if (!isInterrupted && result.in === undefined)
                this.#log(delivery, handled.error);
            if (isInterrupted && result.result === "retry")
                result.in ??= "0s"; // does not count as a failed attempt
            await this.#notDone(run, delivery, result);
            return false;
        }
        if (isSettled(delivery))
            return true;
        const inTime = Date.now() < run.until;
        const refusal = handled.length > 0
            ? await this.#append(event, delivery, handled)
            : await this.#settling.tell(delivery, { result: "done" });
        if (refusal === undefined)
            return true;
        // During the lease, only this worker can have acknowledged the event: in an earlier attempt of this request, or in
        // an append by the handler.
        if (inTime && refusal instanceof AlreadySettled) {
            if (handled.length > 0)
                this.#tell(event, "the events that the handler returned were not appended, because an append in the handler had already acknowledged the event", "settled", refusal);
            return true;
        }
        this.#failed(event, refusal);
        this.#log(delivery, refusal);
        if (refusal instanceof LeaseLost || refusal instanceof AlreadySettled)
            this.#lose(run, refusal);
        else if (handled.length > 0)
            await this.#notDone(run, delivery, outcomeOf(refusal));
        return false;
    }
    /**
     * Reports a failure. If the group parks the event, this worker still holds the later events of the key, so it
     * releases them.
     */
    async #notDone(run, delivery, result) {
        const refusal = await this.#settling.tell(delivery, result);
        if (refusal !== undefined || result.in !== undefined)
            return;
        run.deliveries.shift();
        await this.#giveBack(run);
    }
    /** Calls the handler, and returns its events. */
    async #answer(event, delivery) {
        if (event.erased && !this.#options.erased) {
            const what = "the data of the event were erased, so the handler was skipped; set the option erased to receive such events";
            this.#tell(event, what, "erased");
            return [];
        }
        const { writes, other } = await inTraceOf(event, async () => writesIn(await this.#handle(event, delivery)));
        if (other !== undefined)
            this.#warn(`a handler of group ${this.#group} returned ${nameOfValue(other)}, which is not an event, so the value is ignored and the delivery is acknowledged: return events such as [{ type: "MailSent" }], or nothing`, "returned");
        return writes;
    }
    /** Calls `failed`. An exception stops the worker, because it would otherwise be an unhandled rejection. */
    #failed(event, error) {
        try {
            this.#options.failed?.(event, error);
        }
        catch (thrown) {
            this.#asks.abort(thrown);
            this.#wake();
        }
    }
    /** Logs an error with its stack and causes, unless `failed` receives it. */
    #log({ position, attempt }, error) {
        if (this.#options.failed)
            return;
        const subject = `cairn: event ${position} of group ${this.#group} failed at attempt ${attempt}:`;
        try {
            console.error(subject, error);
        }
        catch {
            console.error(subject, reasonOf(error)); // a getter of the thrown value has thrown
        }
    }
    /** Reports a problem with an acknowledged event to `failed`, or else as a warning. */
    #tell(event, what, reason, cause) {
        if (this.#options.failed)
            this.#failed(event, new Error(what, { cause }));
        else
            this.#warn(`event ${event.position} of group ${this.#group}: ${what}`, reason);
    }
    /** Warns once for each reason. */
    #warn(text, reason) {
        if (!this.#warned.has(reason))
            console.warn(`cairn: ${text}`);
        this.#warned.add(reason);
    }
    /** Appends the handler's events, which acknowledges the delivery. Returns the error, if any. */
    async #append(event, delivery, answer) {
        const settles = [delivery];
        try {
            const { append, place } = appendBody(this.#cluster, writesOf(answer), { stream: event.stream, settles });
            await this.#appends.append(append, { place, settles, signal: this.#calls.signal });
            return undefined;
        }
        catch (error) {
            noteRefused(error);
            return error;
        }
    }
    /** Releases the leased events of one key for immediate redelivery. */
    async #giveBack(run) {
        const first = run.deliveries[0];
        if (first)
            await this.#settling.tell(first.delivery, { result: "retry", in: "0s", begun: false });
        this.#drop(run);
    }
    /** Extends each lease after a third of its duration. Events whose handling has not started by then are released to other workers. */
    #keepLeases() {
        const now = Date.now();
        const late = now - this.#checked - checkEvery;
        this.#checked = now;
        for (const run of this.#held) {
            run.blocked = Math.max(run.blocked, late);
            if (run.extending || run.lost.signal.aborted || run.until - now > (run.lease * 2) / 3)
                continue;
            if (!run.begun) {
                run.extending = true;
                this.#ready.splice(this.#ready.indexOf(run), 1);
                void this.#giveBack(run);
                continue;
            }
            void this.#extend(run);
        }
    }
    async #extend(run) {
        const delivery = run.deliveries[0]?.delivery;
        if (!delivery)
            return;
        run.extending = true;
        const sent = Date.now();
        const refusal = await this.#settling.tell(delivery, { result: "extend" });
        run.extending = false;
        if (refusal === undefined)
            run.until = sent + run.lease;
        // An append by the handler may just have acknowledged the event.
        else if (!(refusal instanceof AlreadySettled) || sent > run.until)
            this.#lose(run, refusal);
    }
    /** Aborts the handling of one key's events after their lease was lost. */
    #lose(run, why) {
        if (run.lost.signal.aborted)
            return;
        run.lost.abort(why);
        if (run.blocked < run.lease / 3)
            return;
        const what = `a handler of group ${this.#group} blocked the event loop for ${run.blocked} ms, and its lease expired`;
        console.warn(`cairn: ${what}: move long computations to a worker thread`);
    }
}
/** Identifies the events that must not be handled at the same time. */
function nameOf({ deliveries: [first] }) {
    return first?.delivery.key ?? `${first?.delivery.position}`;
}
/** Parks the event if the handler's append can never succeed. Other errors are converted by `resultOf`. */
function outcomeOf(error) {
    return isRefused(error) ? { result: "park", reason: reasonOf(error) } : resultOf(error);
}
/** Describes a value for a warning. */
function nameOfValue(value) {
    const names = Object.keys(Object(value)).slice(0, 3);
    if (typeof value === "object")
        return names.length > 0 ? `an object with ${names.join(", ")}` : "an object";
    return `the ${typeof value} ${String(value).slice(0, 40)}`;
}
