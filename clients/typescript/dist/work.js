import { eventsIn, isRefused, mayStillSucceed } from "./answers.js";
import { pause, startTimer } from "./attempt.js";
import { AlreadySettled, LeaseLost } from "./errors.js";
import { schemasOf } from "./events.js";
import { complete, newId } from "./ids.js";
import { parse, stringify } from "./json.js";
import { Outage } from "./outage.js";
import { withQuery } from "./reading.js";
import { answering, deliver, end, isSettled, milliseconds, reasonOf, resultOf, Settling, settling, } from "./settling.js";
import { inTraceOf } from "./trace.js";
export const workerOptionNames = ["parallel", "worker", "signal", "grace", "failed", "interrupted"];
/** How often leases are checked, in milliseconds. */
const checkEvery = 250;
/** How long a node waits for events, in milliseconds. */
const leaseWait = 10_000;
/**
 * Quick handlers get several events at once, which costs the cluster less: as many as they handle
 * in so many milliseconds.
 */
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
    /** Ends requests for events, and then everything. */
    #asks = new AbortController();
    #calls = new AbortController();
    #ready = [];
    #held = new Set();
    /** Keys whose events are being handled. */
    #keys = new Set();
    #busy = 0;
    /** Handlers that have not returned. */
    #running = 0;
    /** How long a handler takes on average, in milliseconds. */
    #took = 0;
    /** When the leases were checked last. */
    #checked = Date.now();
    #wake = () => undefined;
    /** What a warning has said already. */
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
    /** Works until the signal ends it, or the cluster refuses. */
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
            this.#asks.abort(error); // it is over already if the signal has ended it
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
            // No handler runs any more. The cluster has so long to take the last results.
            if (this.#running === 0)
                last ??= startTimer(() => this.#calls.abort(reason), this.#cluster.settings.attemptTimeout);
            await this.#changed();
        }
        this.#calls.abort(reason); // what is still sent, such as the wish for more time, is no longer needed
        clearTimeout(late);
        clearTimeout(last);
        clearInterval(keeping);
        signal?.removeEventListener("abort", stop);
        throw reason;
    }
    /** Resolves when a handler or a run has ended. */
    #changed() {
        return new Promise((resolve) => {
            this.#wake = resolve;
        });
    }
    /** Asks the group for events whenever handlers could begin them soon. */
    async #ask() {
        let key = newId(); // the same until there is an answer: the group then hands out the same events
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
                    // A node may have handed out events when the request ended. They are given back.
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
    /** Has handlers begin events. */
    #start() {
        for (const run of [...this.#ready]) {
            const name = nameOf(run);
            if (this.#busy >= this.#parallel)
                return;
            if (this.#keys.has(name))
                continue; // it was taken back and handed out again, and its first handler still runs
            this.#ready.splice(this.#ready.indexOf(run), 1);
            if (Date.now() > run.until) {
                this.#drop(run); // another worker may have it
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
    /** Forgets a run: it is settled, or the group has it again. */
    #drop(run) {
        this.#held.delete(run);
        this.#wake();
    }
    /** Handles the events of a run until one is not done: the group then has the rest again. */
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
    /** Handles an event, and reports whether it is done. */
    async #handleOne(run, event, delivery) {
        this.#running++;
        const handled = await this.#answer(event, delivery).catch((error) => ({ error }));
        this.#running--;
        this.#wake();
        if ("error" in handled) {
            this.#failed(event, handled.error);
            const result = outcomeOf(handled.error);
            const isInterrupted = this.#asks.signal.aborted && delivery.signal.aborted;
            if (isInterrupted && result.result === "retry")
                result.in ??= "0s"; // which is no attempt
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
        // While this worker had the event, only it could settle it: in an earlier attempt of the same
        // request, or in an append of its handler.
        if (inTime && refusal instanceof AlreadySettled) {
            if (handled.length > 0)
                this.#tell(event, "the events that the handler returned were not appended, because an append in the handler had already acknowledged the event", "settled", refusal);
            return true;
        }
        this.#failed(event, refusal);
        if (refusal instanceof LeaseLost || refusal instanceof AlreadySettled)
            this.#lose(run, refusal);
        else if (handled.length > 0)
            await this.#notDone(run, delivery, outcomeOf(refusal));
        return false;
    }
    /**
     * Tells the group why an event is not done. That may park it, also after its last attempt. Then this
     * worker still has the later events of the key, and gives them back.
     */
    async #notDone(run, delivery, result) {
        const refusal = await this.#settling.tell(delivery, result);
        if (refusal !== undefined || result.in !== undefined)
            return;
        run.deliveries.shift();
        await this.#giveBack(run);
    }
    /** Has the handler handle an event, and returns the events that it answers. */
    async #answer(event, delivery) {
        if (event.erased && !this.#options.erased) {
            const what = "the data of the event were erased, so the handler was skipped; set the option erased to receive such events";
            this.#tell(event, what, "erased");
            return [];
        }
        const { events, other } = await inTraceOf(event, async () => eventsIn(await this.#handle(event, delivery)));
        if (other !== undefined)
            this.#warn(`a handler of group ${this.#group} returned ${nameOfValue(other)}, which is not an event, so the value is ignored and the delivery is acknowledged: return events such as [{ type: "MailSent" }], or nothing`, "returned");
        return events;
    }
    /** Calls `failed`. Its exception ends the work: nobody awaits this call, so it would end the whole program otherwise. */
    #failed(event, error) {
        try {
            this.#options.failed?.(event, error);
        }
        catch (thrown) {
            this.#asks.abort(thrown);
            this.#wake();
        }
    }
    /** Tells `failed` what became of an event that is done, or else warns. */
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
    /** Appends what a handler has returned, which settles the delivery. Returns why that was refused, or undefined. */
    async #append(event, delivery, answer) {
        const settles = [delivery];
        const place = { position: delivery.fence, log: delivery.log };
        try {
            const events = complete(this.#cluster, answering(settles, answer), event.stream, true);
            await this.#appends.append({ events, ...settling(settles) }, { place, settles, signal: this.#calls.signal });
            return undefined;
        }
        catch (error) {
            return error;
        }
    }
    /** Has the group hand out a run again at once. */
    async #giveBack(run) {
        const first = run.deliveries[0];
        if (first)
            await this.#settling.tell(first.delivery, { result: "retry", in: "0s", begun: false });
        this.#drop(run);
    }
    /**
     * Asks for more time when a third of a lease is over. What no handler has begun by then goes
     * back: other workers may be free.
     */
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
        // An append of the handler may have settled it just now.
        else if (!(refusal instanceof AlreadySettled) || sent > run.until)
            this.#lose(run, refusal);
    }
    /** Notes that another worker has the events. */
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
/** Returns what becomes of an event after an error of its handler, or of what that has returned. */
function outcomeOf(error) {
    return isRefused(error) ? { result: "park", reason: reasonOf(error) } : resultOf(error);
}
/** Says what a value is, for people. */
function nameOfValue(value) {
    const names = Object.keys(Object(value)).slice(0, 3);
    if (typeof value === "object")
        return names.length > 0 ? `an object with ${names.join(", ")}` : "an object";
    return `the ${typeof value} ${String(value).slice(0, 40)}`;
}
