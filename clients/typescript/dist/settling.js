import { mayStillSucceed } from "./answers.js";
import { pause } from "./attempt.js";
import { InvalidRequest, Problem, problemOf } from "./errors.js";
import { parse, stringify } from "./json.js";
/** Returns the member of an append that settles deliveries. */
export function settling(deliveries) {
    if (deliveries.length === 0)
        return {};
    return { settles: deliveries.map(({ group, position, fence }) => ({ group, position, fence })) };
}
/** The events of the deliveries that workers have. */
const delivered = new WeakMap();
/** The tags that the answers to deliveries inherit. */
const inherited = new WeakMap();
/** Notes the event of a delivery. */
export function deliver(delivery, event, inheritTags = false) {
    delivered.set(delivery, event);
    if (inheritTags)
        inherited.set(delivery, [...(event.tags ?? [])]);
    return delivery;
}
/** Notes that a worker is done with a delivery. */
export function end(delivery) {
    delivered.delete(delivery);
}
const settled = new WeakSet();
/** Notes that a node has settled a delivery, so that its worker does not. */
export function noteSettled(delivery) {
    settled.add(delivery);
}
export function isSettled(delivery) {
    return settled.has(delivery);
}
/** Reports whether a worker still has a delivery, and may go on with it. */
export function isUnderWay(delivery) {
    return delivered.has(delivery) && !delivery.signal.aborted;
}
/** Adds the tags that answers inherit. They are the same in each attempt, so events with an id get them, too. */
export function tagged(settles, events) {
    const tags = settles.flatMap((delivery) => inherited.get(delivery) ?? []);
    if (tags.length === 0)
        return events;
    return events.map((event) => ({ ...event, tags: [...new Set([event.tags ?? [], tags].flat())] }));
}
/**
 * Gives the events that answer a delivery their tags, cause and correlation. Those with an id get only the
 * tags: they may be in the log already, and the same id with another cause is refused.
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
/**
 * Returns the latest one of a place and those of deliveries, which a request names. Throws
 * {@link LogChanged} if the cluster lacks a delivery.
 */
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
 * Thrown by a handler: the event is handed out again after a duration such as `10s` or `1h30m`. That
 * is no failed attempt. A longer pause than a day is cut to a day: the handler then decides again.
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
/** Thrown by a handler: the event is left to a person, who reads the reason. */
export class Park extends Error {
}
const longestPause = 24 * 3_600_000;
/** Returns the result that tells the group about the exception of a handler. */
export function resultOf(error) {
    const reason = reasonOf(error);
    if (error instanceof Park)
        return { result: "park", reason };
    if (!(error instanceof RetryIn))
        return { result: "retry", reason };
    return { result: "retry", reason, in: milliseconds(error.wait) > longestPause ? "24h" : error.wait };
}
/** Returns the text of an exception for people. */
export function reasonOf(error) {
    return textOf(error, 1_000);
}
/** Returns the text of an exception, which may be anything. Half an emoji is no text for a node. */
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
/** Reads a duration such as 1m30s, 29.5s or 2d. NaN = it is none. */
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
/** Tells a group what became of its events: several together, one request after the other. */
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
    /** Returns why the result did not count, or undefined. */
    tell({ position, fence, log }, result) {
        return new Promise((answer) => {
            this.#waiting.push({ result: { position, fence, ...result }, log, answer });
            if (!this.#sending)
                void this.#run();
        });
    }
    async #run() {
        this.#sending = true;
        await Promise.resolve(); // handlers that end now go together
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
                    continue; // the same again, which is safe
                }
                const older = error instanceof InvalidRequest && batch.some(({ result }) => result.begun === false);
                // A result that can't count takes no other one with it. Some may be from before a restore, and count.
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
/** Older nodes do not know the member `begun`. */
function withoutBegun(one) {
    const { begun: _, ...result } = one.result;
    return { ...one, result };
}
