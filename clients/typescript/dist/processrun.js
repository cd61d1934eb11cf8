import { InvalidEvent, InvalidRequest, TooLarge } from "./errors.js";
import { reactionId } from "./ids.js";
import { stringify, stringifyEvents } from "./json.js";
import { deciding } from "./processdecide.js";
import { Failure, restored, stored } from "./processfailure.js";
import { Park, RetryIn, reasonOf, textOf } from "./settling.js";
import { parseTime, timeFormats } from "./times.js";
/** From this cluster version on, steps can have conditions, and all nodes mark the timeout of a wait. */
const stepsVersion = 10;
/** From this cluster version on, reports can have `strict`, `removed`, `compensations` and `markers`. */
const strictVersion = 11;
/** The node's instruction to stop running the function. It does not indicate an error. */
class Leave extends Error {
    how;
    constructor(how, reason) {
        super(reason);
        this.how = how;
    }
}
/**
 * A workflow function is suspended by an exception, and then has `patience` milliseconds for its `finally` blocks. Further steps and
 * waits throw, up to `refusals` times. After that they never return, which stops a loop that catches every exception.
 */
const patience = 1_000;
const refusals = 100;
/** Returns the file, line and column of the call to the function that created `error`, or "" if the runtime omits them. */
function callSite(error) {
    const frames = error.stack?.match(/[^\s(@]+:\d+:\d+/g);
    return frames?.[1] ?? "";
}
/** One execution of a workflow function, triggered by one delivered event. It replays the stored results and then continues. */
export class Run {
    begun;
    #worker;
    #delivery;
    #send;
    #evaluate;
    #reply = { last: 0 };
    #past = [];
    /** Indexes into `#past`: `#steps` finds a step's result by number and type, and `#ahead` an unreplayed result by position. */
    #steps = new Map();
    #ahead = new Map();
    /** The index in `#past` of the stored result that the replay is expected to reach next. */
    #next = 0;
    #at = 0;
    #time = "";
    /**
     * `#lateAt` is the position of the last step or wait if a deployment inserted it into the recorded history, and
     * otherwise 0. `#nowAt` is its value at the last call of `now`. The node uses that to adjust deadlines, because inserted
     * steps do not advance workflow time.
     */
    #lateAt = 0;
    #nowAt = 0;
    /** For each renamed step type, the name from which its idempotency keys derive. */
    #keyNames = new Map();
    /** The name of the next wait. */
    #name = "";
    #changes = new Map();
    /** The number of calls to `fromNowOn`, by name. */
    #markers = new Map();
    /** For each marker, the places that have called it in the order of their first calls, and the index of the latest call's place. */
    #sites = new Map();
    /** For each marker, the iteration that a call has stated last. */
    #iterations = new Map();
    #counts = new Map();
    #undo = [];
    /** The steps and waits that this workflow has called in this worker, to detect nondeterminism. This run has made `#came` of them. */
    #way = [];
    #came = 0;
    /** Describes the step or wait in progress, to detect a missing `await`. */
    #doing;
    /** The type of the step whose callback is running. */
    #inStep;
    /** Why the function was suspended. Once this is set, its calls have no effect. */
    #left;
    /** True if the worker has stopped waiting for a workflow function that is still running. Its further calls never return. */
    #over = false;
    #refusals = 0;
    #timer;
    /** Makes the worker stop waiting for the function. */
    #letGo = () => undefined;
    constructor(worker, delivery, send, evaluate) {
        this.#worker = worker;
        this.#delivery = delivery;
        this.#send = send;
        this.#evaluate = evaluate;
    }
    /**
     * Runs the function until it finishes or sleeps. Returns "settled" if the node has acknowledged the delivery, and
     * throws like a handler.
     */
    async run() {
        let running = false;
        let why = await this.#untilLeft(async () => {
            await this.#open();
            try {
                running = true;
                await this.#worker.run(this);
            }
            finally {
                running = false;
            }
            await this.#come("its end", () => this.#end({ ends: {} }));
        });
        this.#over = running;
        const cancelled = why instanceof Leave && why.how === "undo";
        if (cancelled)
            this.#way.length = this.#came; // a cancellation changes the path, so forget the later calls of earlier runs
        if (cancelled || why instanceof Failure)
            why = await this.#untilLeft(() => this.#fail(textOf(why)));
        if (why instanceof Leave && why.how !== "undo")
            return why.how;
        throw why;
    }
    /** Runs workflow code until it is suspended, fails or ends, each of which throws, and returns that exception. */
    async #untilLeft(run) {
        this.#left = undefined;
        const thrown = await new Promise((resolve) => {
            this.#letGo = () => resolve(undefined);
            run().catch(resolve);
        });
        clearTimeout(this.#timer);
        this.#refusals = 0;
        this.#left ??= { why: thrown };
        return this.#left.why;
    }
    async #open() {
        const { begun, past = [], key_names = {}, cluster_version = 0, rerun = 0 } = await this.#report({ opens: true });
        if ((this.#worker.strict || this.#worker.removed.length > 0) && cluster_version < strictVersion)
            throw new RetryIn("1m", "strict and removed require cluster version 11: upgrade all nodes, then run 'cairn cluster upgrade'");
        this.#keyNames = new Map(Object.entries(key_names));
        this.begun = begun;
        this.#time = this.begun.time;
        this.#past = past;
        for (const [i, { at = 0, step, n = 0 }] of past.entries()) {
            this.#ahead.set(at, i);
            if (step)
                this.#steps.set(`${n} ${step}`, i);
        }
        this.#way = this.#worker.ways.find(this.#place);
        // The node may have stored a marker that returned false in an earlier run, so a sequence is valid only for the same markers.
        // A rerun may also take another path than the failed run.
        const markers = `${this.#changes.size} markers in rerun ${rerun}`;
        if (this.#way[0] !== markers)
            this.#way.splice(0, this.#way.length, markers);
        this.#came = 1;
    }
    /** Identifies the process by the position of its start event. */
    get #place() {
        return `${this.begun.position}@${this.#delivery.log}`;
    }
    /** Reports progress to the node, and throws if the node suspends the run. */
    async #report(what) {
        if (this.#left)
            throw this.#left.why;
        const { position, fence, attempt } = this.#delivery;
        const { definition, id: worker } = this.#worker;
        const { begins, hears = [] } = definition;
        const place = !what.opens && {
            last: this.#reply.last,
            left: [...this.#ahead.keys()],
            at: this.#at,
            now: this.#time,
        };
        const isSupported = (this.#reply.cluster_version ?? 0) >= strictVersion || (!what.opens && this.#worker.strict);
        const declared = isSupported && {
            strict: this.#worker.strict,
            removed: [...this.#worker.removed],
            compensations: [...new Set(this.#undo.map(({ type }) => type))],
            markers: Object.fromEntries(this.#markers),
        };
        this.#reply = await this.#send({ begins, hears, worker, position, fence, attempt, ...place, ...declared, ...what });
        const { leave, changes = {} } = this.#reply;
        for (const [name, from] of Object.entries(changes))
            this.#changes.set(name, from);
        if (!leave)
            return this.#reply;
        if (leave.how === "park")
            throw new Park(leave.reason);
        if (leave.how !== "retry")
            throw new Leave(leave.how, leave.reason);
        throw leave.in ? new RetryIn(leave.in, leave.reason) : new Error(leave.reason);
    }
    /** Handles a step or wait that the workflow function calls. It never returns if the worker has abandoned the function. */
    #call(what, run) {
        return this.#over ? new Promise(() => undefined) : this.#come(what, run);
    }
    /** Runs a step, a wait or the workflow's end. Any exception other than a `Failure` suspends the workflow function. */
    #come(what, run) {
        const done = this.#left ? this.#refuse() : this.#one(what, run);
        done.catch(() => undefined); // an unhandled rejection would terminate the application
        return done;
    }
    async #one(what, run) {
        if (this.#doing !== undefined) {
            // Two calls overlap. Both hang instead of throwing, because one may not be awaited, and its rejection would be unhandled.
            this.#left = {
                why: new Park(`the function reached ${what} before ${this.#doing} had completed: await that first`),
            };
            return this.#refuse();
        }
        this.#doing = what;
        try {
            await Promise.resolve().then(); // yield, so that an overlapping call is detected before this one has any effect
            const before = this.#way[this.#came++];
            if (before === undefined)
                this.#way.push(what);
            else if (before !== what)
                throw new Park(`the function is not deterministic: this replay reached ${what}, but an earlier run reached ${before}. Outside of steps it must not depend on the clock, random values or mutable configuration: use p.now(), or read these values in a step`);
            return await run();
        }
        catch (why) {
            if (!this.#left) {
                if (why instanceof Failure)
                    throw why;
                this.#left = { why };
                this.#refusals = refusals;
                this.#timer = setTimeout(this.#letGo, patience);
            }
            return this.#refuse();
        }
        finally {
            this.#doing = undefined;
        }
    }
    /** Rejects a step or wait that is called after the workflow was suspended. After too many such calls, it never returns. */
    #refuse() {
        if (this.#refusals-- > 0)
            return Promise.reject(new Error("this run of the workflow was suspended; the function is replayed when the workflow resumes"));
        this.#letGo();
        return new Promise(() => undefined);
    }
    /** Increments a counter, and returns its previous value. */
    #count(what) {
        const n = this.#counts.get(what) ?? 0;
        this.#counts.set(what, n + 1);
        return n;
    }
    /** Marks the stored result of a step or wait as replayed, and sets the workflow's clock to its time. */
    #take(outcome) {
        if (!outcome)
            throw new Error("the node's reply has no outcome");
        this.#time = outcome.time;
        this.#lateAt = outcome.late ? (outcome.at ?? 0) : 0;
        if (!outcome.at)
            return outcome;
        this.#at = outcome.at;
        this.#next = (this.#ahead.get(outcome.at) ?? this.#next - 1) + 1;
        this.#ahead.delete(outcome.at);
        return outcome;
    }
    now() {
        this.#nowAt = this.#lateAt;
        return new Date(this.#time);
    }
    do(type, effect) {
        return this.#call(type, () => this.#step({ type }, (step) => effect(step)));
    }
    doOnce(type, effect) {
        return this.#call(type, () => this.#step({ type, once: true }, (step) => effect(step)));
    }
    decide(type, decider) {
        return this.#call(type, () => this.#step({ type, decides: true }, deciding(decider, this.#evaluate)));
    }
    onFailure(type, effect) {
        if (this.#left || this.#over)
            return;
        if (this.#inStep !== undefined) {
            const reason = `compensation ${type} was registered inside step ${this.#inStep} and would be lost on replay: register it after the step`;
            this.#left = { why: new Park(reason) };
            throw this.#left.why;
        }
        this.#undo.unshift({ type, effect });
    }
    async #step(kind, effect) {
        const which = { ...kind, n: this.#count(`step ${kind.type}`) };
        const known = this.#past[this.#steps.get(`${which.n} ${which.type}`) ?? -1];
        const { data = null, failure } = this.#take(known ?? (await this.#do(which, effect)).outcome);
        if (failure !== undefined)
            throw restored(failure);
        return data;
    }
    /** Runs a step that has no stored outcome, and reports its result. */
    async #do(reached, effect) {
        const { name } = this.#worker;
        const { type, n, once, decides } = reached;
        if (decides && (this.#reply.cluster_version ?? 0) < stepsVersion)
            throw new RetryIn("1m", `${type}: a deciding step requires cluster version 10: upgrade all nodes, then run 'cairn cluster upgrade'`);
        const key = await reactionId(this.begun, `${name}/${this.#keyNames.get(type) ?? type}`, n);
        const which = this.#keyNames.has(type) ? { ...reached, key } : reached;
        // Ask the node before the side effect if the step is at-most-once, is not yet permitted, or may have a reserved type.
        if (once || !this.#reply.ahead || type.startsWith(`${name}.`))
            await this.#report({ starts: which });
        for (;;) {
            try {
                const reply = await this.#attempt(which, key, effect);
                if (!reply.conflict)
                    return reply;
            }
            catch (error) {
                // Invalid events are rejected before their conditions are evaluated, so a stale state may be the cause.
                if (!(error instanceof Park && effect.unconfirmed))
                    throw error;
            }
        }
    }
    /** Executes a step once, and returns the node's reply to its result. */
    async #attempt(which, key, effect) {
        const { type, once } = which;
        const { attempt, fence, signal } = this.#delivery;
        const position = Math.max(this.#reply.position ?? 0, this.#reply.last, fence);
        const step = { key, attempt, also: [], position, signal };
        const conditions = [];
        if (this.#left)
            throw this.#left.why;
        signal.throwIfAborted(); // another worker may be running the step
        let data;
        try {
            this.#inStep = type;
            data = (await effect(step, conditions)) ?? null;
        }
        catch (error) {
            if (error instanceof Failure)
                return this.#report({ did: { ...which, failure: stored(error) } });
            if (once)
                await this.#report({ did: { ...which, error: reasonOf(error), again: error instanceof RetryIn } }).catch((verdict) => {
                    if (verdict instanceof Park)
                        verdict.cause = error; // the node's reason has no stack
                    throw verdict;
                });
            if (error instanceof Park)
                throw new Park(`${type}: ${error.message}`, { cause: error });
            if (error instanceof RetryIn)
                throw error;
            throw new Error(`${type}: ${reasonOf(error)}`, { cause: error });
        }
        finally {
            this.#inStep = undefined;
        }
        const unstorable = whyNoJson(data) ?? whyNoJson(step.also, stringifyEvents);
        if (unstorable)
            return this.#report({ did: { ...which, unstorable } });
        return this.#report({ did: { ...which, data, also: step.also, ...(which.decides && { conditions }) } }).catch((error) => {
            if (![TypeError, InvalidRequest, InvalidEvent, TooLarge].some((kind) => error instanceof kind))
                throw error;
            return this.#report({ did: { ...which, unstorable: reasonOf(error) } }); // records that the step ran
        });
    }
    named(name) {
        this.#name = name;
        return this;
    }
    wait(types, time) {
        const list = [types].flat();
        return this.#call(`the wait for [${list}]`, async () => (await this.#wait({ for: list }, time)).event);
    }
    sleep(time) {
        return this.wait([], time);
    }
    waitRow(projection, key, where, time) {
        const row = { projection, key, where };
        return this.#call(`the wait for row ${key} of ${projection}`, async () => (await this.#wait({ row }, time)).row);
    }
    async #wait(what, time) {
        const waits = {
            ...what,
            ...(time !== undefined && { limit: limitOf(time) }),
            ...(this.#name && { name: this.#name }),
        };
        this.#name = "";
        const next = this.#past[this.#next];
        const known = next && this.#ahead.has(next.at ?? 0) && fits(next, waits);
        const mayBeRelative = time instanceof Date && !this.#worker.absoluteDates;
        const relative = mayBeRelative && this.#nowAt > 0 && { now_at: this.#nowAt };
        const outcome = this.#take(known ? next : (await this.#report({ waits, ...relative })).outcome);
        const isExplicit = outcome.timed_out || "event" in outcome || "row" in outcome;
        if (!isExplicit && (this.#reply.cluster_version ?? 0) >= stepsVersion)
            throw new Error("the node ended a wait without an event, a row or a timeout");
        return outcome;
    }
    fromNowOn(name, { iteration } = {}) {
        const site = this.#changes.has(name) ? "" : callSite(new Error());
        return this.#call(`the change ${name}`, async () => {
            const n = this.#markers.get(name) ?? 0;
            this.#markers.set(name, n + 1);
            if (!this.#changes.has(name) && this.#beginsIteration(name, site, iteration))
                await this.#report({ reaches: { name, n } });
            return n >= (this.#changes.get(name) ?? Number.POSITIVE_INFINITY);
        });
    }
    /**
     * Records a call to a marker. Returns whether it is the first or states another iteration. If it states none, returns
     * whether it returns to the previous place or an earlier one.
     */
    #beginsIteration(name, site, iteration) {
        if (iteration !== undefined) {
            const previous = this.#iterations.get(name);
            this.#iterations.set(name, iteration);
            return iteration !== previous;
        }
        const { all, last } = this.#sites.get(name) ?? { all: [], last: 0 };
        if (!all.includes(site))
            all.push(site);
        this.#sites.set(name, { all, last: all.indexOf(site) });
        return all.indexOf(site) <= last;
    }
    restart(state) {
        return this.#call("a restart", () => {
            const why = whyNoJson(state ?? null, stringifyEvents);
            if (why)
                throw new Park(`the state of the restart can't be stored: ${why}`);
            return this.#end({ restarts: { state: state ?? null } });
        });
    }
    /** Runs the compensations, and ends the process. */
    #fail(failure) {
        const undo = this.#undo.map(({ type }) => type);
        return this.#come(`a failure with [${undo}] to undo`, async () => {
            await this.#report({ fails: { undo } });
            for (const { type, effect } of this.#undo)
                await this.#step({ type, undoes: true }, (step) => effect(step)).catch((error) => {
                    if (!(error instanceof Failure))
                        throw error; // a `Failure` here means that an operator skipped this compensation
                });
            return this.#end({ ends: { failure } });
        });
    }
    async #end(what) {
        if (!this.#left)
            this.#worker.ways.forget(this.#place);
        await this.#report(what);
        throw new Leave("done");
    }
}
/** Reports whether a stored result has exactly this wait's arguments, so that the worker can replay it without asking the node. */
function fits(outcome, { for: types = [], limit, row, name }) {
    if (row || outcome.step || (types.length === 0 && !limit))
        return false;
    return (outcome.limit === limit && outcome.name === name && JSON.stringify(outcome.for ?? []) === JSON.stringify(types));
}
function limitOf(time) {
    const parsed = parseTime(time);
    if (!parsed)
        throw new Park(`wait takes ${timeFormats}, not ${time}`);
    return "at" in parsed ? parsed.at : parsed.in;
}
/** Returns why a value cannot be encoded as JSON, or undefined if it can. */
function whyNoJson(value, encode = stringify) {
    try {
        return encode(value) === undefined ? `it is not JSON-serializable: it is a ${typeof value}` : undefined;
    }
    catch (error) {
        return `it is not JSON-serializable: ${reasonOf(error)}`;
    }
}
