import { mayStillSucceed } from "./answers.js";
import type * as api from "./api.js";
import { pause } from "./attempt.js";
import type { Cluster } from "./cluster.js";
import { InvalidRequest, Problem, problemOf } from "./errors.js";
import type { NewEvent, Recorded } from "./events.js";
import type { History, Parted } from "./history.js";
import { parse, stringify } from "./json.js";

/** An event that a worker has until it settles it, or its time is up. */
export interface Delivery {
  readonly group: string;
  /** Of the event. */
  readonly position: number;
  /** Whose events are handed out in order; undefined = the event waits for no other one. */
  readonly key: string | undefined;
  /**
   * The number of this attempt. It counts those in which a worker failed or did not answer, and not
   * those that ended with {@link RetryIn}.
   */
  readonly attempt: number;
  /**
   * An earlier attempt may have begun the event. So its effects outside of the log may have happened
   * already: a card was charged, or a model was asked.
   */
  readonly redelivered?: boolean;
  /**
   * Rises each time an event is handed out. Send it along with effects outside of Cairn: a receiver
   * that knows a higher one for the same key can refuse a worker that was overtaken.
   */
  readonly fence: number;
  /** Id of the log that the position and the fence belong to. */
  readonly log: string;
  /** Aborted when the event was handed out to another worker, or the work has to end. */
  readonly signal: AbortSignal;
}

/** Returns the member of an append that settles deliveries. */
export function settling(deliveries: readonly Delivery[]): { settles?: api.Settlement[] } {
  if (deliveries.length === 0) return {};
  return { settles: deliveries.map(({ group, position, fence }) => ({ group, position, fence })) };
}

/** The events of the deliveries that workers have. */
const delivered = new WeakMap<Delivery, Recorded>();

/** The tags that the answers to deliveries inherit. */
const inherited = new WeakMap<Delivery, readonly string[]>();

/** Notes the event of a delivery. */
export function deliver(delivery: Delivery, event: Recorded, inheritTags = false): Delivery {
  delivered.set(delivery, event);
  if (inheritTags) inherited.set(delivery, [...(event.tags ?? [])]);
  return delivery;
}

/** Notes that a worker is done with a delivery. */
export function end(delivery: Delivery): void {
  delivered.delete(delivery);
}

const settled = new WeakSet<Delivery>();

/** Notes that a node has settled a delivery, so that its worker does not. */
export function noteSettled(delivery: Delivery): void {
  settled.add(delivery);
}

export function isSettled(delivery: Delivery): boolean {
  return settled.has(delivery);
}

/** Reports whether a worker still has a delivery, and may go on with it. */
export function isUnderWay(delivery: Delivery): boolean {
  return delivered.has(delivery) && !delivery.signal.aborted;
}

/** Adds the tags that answers inherit. They are the same in each attempt, so events with an id get them, too. */
export function tagged<E extends NewEvent>(settles: readonly Delivery[], events: readonly E[]): readonly E[] {
  const tags = settles.flatMap((delivery) => inherited.get(delivery) ?? []);
  if (tags.length === 0) return events;
  return events.map((event) => ({ ...event, tags: [...new Set([event.tags ?? [], tags].flat())] }));
}

/**
 * Gives the events that answer a delivery their tags, cause and correlation. Those with an id get only the
 * tags: they may be in the log already, and the same id with another cause is refused.
 */
export function answering<E extends NewEvent>(settles: readonly Delivery[], events: readonly E[]): readonly E[] {
  const [delivery] = settles;
  const cause = delivery && settles.length === 1 && delivered.get(delivery);
  if (!cause) return tagged(settles, events);
  return tagged(settles, events).map((event) =>
    event.id !== undefined
      ? event
      : {
          ...event,
          causation_id: event.causation_id ?? cause.id,
          correlation_id: event.correlation_id ?? cause.correlation_id ?? cause.id,
        },
  );
}

/**
 * Returns the latest one of a place and those of deliveries, which a request names. Throws
 * {@link LogChanged} if the cluster lacks a delivery.
 */
export function latest(history: History, place: Parted, deliveries: readonly Delivery[]): Parted {
  let last = place;
  for (const { fence: position, log } of deliveries) {
    history.logFor({ position, log }, true);
    if (position > last.position) last = { position, log };
  }
  return last;
}

/**
 * Thrown by a handler: the event is handed out again after a duration such as `10s` or `1h30m`. That
 * is no failed attempt. A longer pause than a day is cut to a day: the handler then decides again.
 */
export class RetryIn extends Error {
  readonly wait: string;

  constructor(wait: string, reason = "") {
    super(reason);
    if (Number.isNaN(milliseconds(wait)))
      throw new TypeError(`RetryIn takes a duration such as "10s" or "1h30m", not ${JSON.stringify(wait)}`);
    this.wait = wait;
  }
}

/** Thrown by a handler: the event is left to a person, who reads the reason. */
export class Park extends Error {}

type Result = NonNullable<api.SettleRequest["results"]>[number];

/** What became of an event. */
export type Outcome = Pick<Result, "result" | "in" | "reason" | "begun">;

const longestPause = 24 * 3_600_000;

/** Returns the result that tells the group about the exception of a handler. */
export function resultOf(error: unknown): Outcome {
  const reason = reasonOf(error);
  if (error instanceof Park) return { result: "park", reason };
  if (!(error instanceof RetryIn)) return { result: "retry", reason };
  return { result: "retry", reason, in: milliseconds(error.wait) > longestPause ? "24h" : error.wait };
}

/** Returns the text of an exception for people. */
export function reasonOf(error: unknown): string {
  return textOf(error, 1_000);
}

/** Returns the text of an exception, which may be anything. Half an emoji is no text for a node. */
export function textOf(error: unknown, most?: number): string {
  let text: string;
  try {
    text = String(error instanceof Error ? error.message : error);
  } catch {
    text = "an exception without a message";
  }
  return text.slice(0, most).replace(/\p{Surrogate}/gu, "\ufffd");
}

/** Reads a duration such as 1m30s, 29.5s or 2d. NaN = it is none. */
export function milliseconds(duration: string): number {
  const units: Record<string, number> = {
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
  if (!/^(\+?0|\d+d|(\d+d|\+)?((\d+\.?\d*|\.\d+)(h|ms|m|s|us|µs|μs|ns))+)$/.test(duration)) return Number.NaN;
  let sum = 0;
  for (const [, number, unit = ""] of duration.matchAll(/([\d.]+)([a-zµμ]+)/g))
    sum += Number(number) * (units[unit] ?? 0);
  return sum;
}

interface Waiting {
  readonly result: Result;
  readonly log: string;
  readonly answer: (refusal: unknown) => void;
}

/** Tells a group what became of its events: several together, one request after the other. */
export class Settling {
  readonly #cluster: Cluster;
  readonly #group: string;
  readonly #worker: string;
  readonly #signal: AbortSignal;
  #waiting: Waiting[] = [];
  #sending = false;

  constructor(cluster: Cluster, group: string, worker: string, signal: AbortSignal) {
    this.#cluster = cluster;
    this.#group = group;
    this.#worker = worker;
    this.#signal = signal;
  }

  /** Returns why the result did not count, or undefined. */
  tell({ position, fence, log }: Delivery, result: Outcome): Promise<unknown> {
    return new Promise((answer) => {
      this.#waiting.push({ result: { position, fence, ...result }, log, answer });
      if (!this.#sending) void this.#run();
    });
  }

  async #run(): Promise<void> {
    this.#sending = true;
    await Promise.resolve(); // handlers that end now go together
    while (this.#waiting.length > 0) {
      const log = this.#waiting[0]?.log ?? "";
      const others = this.#waiting.findIndex((one) => one.log !== log);
      await this.#send(this.#waiting.splice(0, Math.min(others < 0 ? 1_000 : others, 1_000)), log);
    }
    this.#sending = false;
  }

  async #send(batch: readonly Waiting[], log: string): Promise<void> {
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
        const { results } = parse(answer.text) as api.Settled;
        for (const [i, { answer: told }] of batch.entries()) {
          const { type, position, status } = results[i] ?? { position: 0, status: 200 };
          const detail = `the event at position ${position} was already acknowledged or has been redelivered`;
          told(type && problemOf({ type, title: "Not settled", status, detail }, answer));
        }
        return;
      } catch (error) {
        if (mayStillSucceed(error) && !this.#signal.aborted) {
          await pause(1_000, this.#signal).catch(() => undefined);
          continue; // the same again, which is safe
        }
        const older = error instanceof InvalidRequest && batch.some(({ result }) => result.begun === false);
        // A result that can't count takes no other one with it. Some may be from before a restore, and count.
        if (older) await this.#send(batch.map(withoutBegun), log);
        else if (error instanceof Problem && ![401, 403, 404].includes(error.document.status) && batch.length > 1)
          for (const one of batch) await this.#send([one], log);
        else for (const { answer } of batch) answer(error);
        return;
      }
    }
  }
}

/** Older nodes do not know the member `begun`. */
function withoutBegun(one: Waiting): Waiting {
  const { begun: _, ...result } = one.result;
  return { ...one, result };
}
