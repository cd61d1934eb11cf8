import { mayStillSucceed } from "./answers.js";
import { pause } from "./attempt.js";
import { InvalidRequest, Problem, problemOf } from "./errors.js";
import { parse, stringify } from "./json.js";
/** Returns the `settles` field of an append. */
export function settling(deliveries) {
    if (deliveries.length === 0)
        return {};
    return { settles: deliveries.map(({ group, position, fence }) => ({ group, position, fence })) };
}
/** The event of each active delivery. */
const delivered = new WeakMap();
/** For each delivery, the tags to copy from the delivered event to the events that its handler appends. */
const inherited = new WeakMap();
/** Registers a delivery as active. */
export function deliver(delivery, event, inheritTags = false) {
    delivered.set(delivery, event);
    if (inheritTags)
        inherited.set(delivery, [...(event.tags ?? [])]);
    return delivery;
}
/** Unregisters a delivery. */
export function end(delivery) {
    delivered.delete(delivery);
}
const settled = new WeakSet();
/** Records that the node has already acknowledged a workflow's delivery, so that the worker does not acknowledge it again. */
export function noteSettled(delivery) {
    settled.add(delivery);
}
export function isSettled(delivery) {
    return settled.has(delivery);
}
/** Reports whether a delivery is active and has not been aborted. */
export function isUnderWay(delivery) {
    return delivered.has(delivery) && !delivery.signal.aborted;
}
/** Copies the delivered event's tags to a handler's events. They never vary, so retries with explicit IDs stay identical. */
export function tagged(settles, events) {
    const tags = settles.flatMap((delivery) => inherited.get(delivery) ?? []);
    if (tags.length === 0)
        return events;
    return events.map((event) => ({ ...event, tags: [...new Set([event.tags ?? [], tags].flat())] }));
}
/**
 * Adds tags, a causation ID and a correlation ID to the events that acknowledge a delivery. Events with explicit IDs
 * get only the tags: they may already be stored with another cause, and would then be rejected.
 */
export function answering(settles, events) {
    const [delivery] = settles;
    const cause = delivery && settles.length === 1 && delivered.get(delivery);
    if (!cause)
        return tagged(settles, events);
    return tagged(settles, events).map((event) => event.id !== undefined
        ? event
        : {
            ...event,
            causation_id: event.causation_id ?? cause.id,
            correlation_id: event.correlation_id ?? cause.correlation_id ?? cause.id,
        });
}
/** Returns the highest log position among `place` and the deliveries' leases. Throws {@link LogChanged} if a restore lost a lease. */
export function latest(history, place, deliveries) {
    let last = place;
    for (const { fence: position, log } of deliveries) {
        history.logFor({ position, log }, true);
        if (position > last.position)
            last = { position, log };
    }
    return last;
}
/**
 * Throw this from a handler to have the event redelivered after a duration such as `10s` or `1h30m`, without counting a
 * failed attempt. The delay is capped at one day.
 */
export class RetryIn extends Error {
    wait;
    constructor(wait, reason = "") {
        super(reason);
        if (Number.isNaN(milliseconds(wait)))
            throw new TypeError(`RetryIn takes a duration such as "10s" or "1h30m", not ${JSON.stringify(wait)}`);
        this.wait = wait;
    }
}
/** Throw this from a handler to park (dead-letter) the event. The message is stored as the reason. */
export class Park extends Error {
}
const longestPause = 24 * 3_600_000;
/** Converts a handler's exception to the result that is reported to the group. */
export function resultOf(error) {
    const reason = reasonOf(error);
    if (error instanceof Park)
        return { result: "park", reason };
    if (!(error instanceof RetryIn))
        return { result: "retry", reason };
    return { result: "retry", reason, in: milliseconds(error.wait) > longestPause ? "24h" : error.wait };
}
export function reasonOf(error) {
    return textOf(error, 1_000);
}
/** Returns the message of any thrown value. Unpaired surrogates are replaced, because nodes reject them. */
export function textOf(error, most) {
    let text;
    try {
        text = String(error instanceof Error ? error.message : error);
    }
    catch {
        text = "an exception without a message";
    }
    return text.slice(0, most).replace(/\p{Surrogate}/gu, "\ufffd");
}
/** Parses a duration such as 1m30s, 29.5s or 2d. Returns NaN if it is invalid. */
export function milliseconds(duration) {
    const units = {
        d: 86_400_000,
        h: 3_600_000,
        m: 60_000,
        s: 1_000,
        ms: 1,
        us: 1e-3,
        µs: 1e-3,
        μs: 1e-3,
        ns: 1e-6,
    };
    if (!/^(\+?0|\d+d|(\d+d|\+)?((\d+\.?\d*|\.\d+)(h|ms|m|s|us|µs|μs|ns))+)$/.test(duration))
        return Number.NaN;
    let sum = 0;
    for (const [, number, unit = ""] of duration.matchAll(/([\d.]+)([a-zµμ]+)/g))
        sum += Number(number) * (units[unit] ?? 0);
    return sum;
}
/** Reports results to a consumer group in batches, with one request in flight. */
export class Settling {
    #cluster;
    #group;
    #worker;
    #signal;
    #waiting = [];
    #sending = false;
    constructor(cluster, group, worker, signal) {
        this.#cluster = cluster;
        this.#group = group;
        this.#worker = worker;
        this.#signal = signal;
    }
    /** Reports a result, and returns the error if it was rejected. */
    tell({ position, fence, log }, result) {
        return new Promise((answer) => {
            this.#waiting.push({ result: { position, fence, ...result }, log, answer });
            if (!this.#sending)
                void this.#run();
        });
    }
    async #run() {
        this.#sending = true;
        await Promise.resolve(); // batches the handlers that finish in this tick
        while (this.#waiting.length > 0) {
            const log = this.#waiting[0]?.log ?? "";
            const others = this.#waiting.findIndex((one) => one.log !== log);
            await this.#send(this.#waiting.splice(0, Math.min(others < 0 ? 1_000 : others, 1_000)), log);
        }
        this.#sending = false;
    }
    async #send(batch, log) {
        const body = stringify({ worker: this.#worker, results: batch.map((one) => one.result) });
        const place = { position: Math.max(...batch.map((one) => one.result.fence)), log };
        const call = {
            method: "POST",
            path: `/v1/groups/${encodeURIComponent(this.#group)}/settle`,
            body,
            place,
            write: true,
            signal: this.#signal,
        };
        for (;;) {
            try {
                const answer = await this.#cluster.request(call);
                const { results } = parse(answer.text);
                for (const [i, { answer: told }] of batch.entries()) {
                    const { type, position, status } = results[i] ?? { position: 0, status: 200 };
                    const detail = `the event at position ${position} was already acknowledged or has been redelivered`;
                    told(type && problemOf({ type, title: "Not settled", status, detail }, answer));
                }
                return;
            }
            catch (error) {
                if (mayStillSucceed(error) && !this.#signal.aborted) {
                    await pause(1_000, this.#signal).catch(() => undefined);
                    continue; // the request is idempotent
                }
                const older = error instanceof InvalidRequest && batch.some(({ result }) => result.begun === false);
                // A rejected batch is resent one by one, so that one invalid result, for example after a restore, does not fail
                // the others.
                if (older)
                    await this.#send(batch.map(withoutBegun), log);
                else if (error instanceof Problem && ![401, 403, 404].includes(error.document.status) && batch.length > 1)
                    for (const one of batch)
                        await this.#send([one], log);
                else
                    for (const { answer } of batch)
                        answer(error);
                return;
            }
        }
    }
}
/** Removes the field `begun` from a result, for older nodes that reject it. */
function withoutBegun(one) {
    const { begun: _, ...result } = one.result;
    return { ...one, result };
}
