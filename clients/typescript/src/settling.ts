import { mayStillSucceed } from "./answers.js";
import type * as api from "./api.js";
import { pause } from "./attempt.js";
import type { Cluster } from "./cluster.js";
import { InvalidRequest, Problem, problemOf } from "./errors.js";
import type { NewEvent, Recorded } from "./events.js";
import type { History, Parted } from "./history.js";
import { parse, stringify } from "./json.js";

/** A worker's lease on an event. It lasts until the event is acknowledged, retried or parked, or the lease expires. */
export interface Delivery {
  readonly group: string;
  /** The position of the event. */
  readonly position: number;
  /** Events with the same key are delivered in order. Without a key, the event is unordered. */
  readonly key: string | undefined;
  /** The attempt number. Failures and expired leases increase it, but {@link RetryIn} does not. */
  readonly attempt: number;
  /** An earlier attempt may have started handling the event, so its side effects, such as a charge, may have happened. */
  readonly redelivered?: boolean;
  /**
   * A fencing token, which increases with each delivery. An external service that has seen a higher one for the same
   * key can reject requests from a worker that has lost its lease.
   */
  readonly fence: number;
  /** The ID of the log that the position and the fencing token belong to. */
  readonly log: string;
  /** Aborted when the lease is lost, or when the worker stops and its grace period is over. */
  readonly signal: AbortSignal;
}

/** Returns the `settles` field of an append. */
export function settling(deliveries: readonly Delivery[]): { settles?: api.Settlement[] } {
  if (deliveries.length === 0) return {};
  return { settles: deliveries.map(({ group, position, fence }) => ({ group, position, fence })) };
}

/** The event of each active delivery. */
const delivered = new WeakMap<Delivery, Recorded>();

/** For each delivery, the tags to copy from the delivered event to the events that its handler appends. */
const inherited = new WeakMap<Delivery, readonly string[]>();

/** Registers a delivery as active. */
export function deliver(delivery: Delivery, event: Recorded, inheritTags = false): Delivery {
  delivered.set(delivery, event);
  if (inheritTags) inherited.set(delivery, [...(event.tags ?? [])]);
  return delivery;
}

/** Unregisters a delivery. */
export function end(delivery: Delivery): void {
  delivered.delete(delivery);
}

const settled = new WeakSet<Delivery>();

/** Records that the node has already acknowledged a workflow's delivery, so that the worker does not acknowledge it again. */
export function noteSettled(delivery: Delivery): void {
  settled.add(delivery);
}

export function isSettled(delivery: Delivery): boolean {
  return settled.has(delivery);
}

/** Reports whether a delivery is active and has not been aborted. */
export function isUnderWay(delivery: Delivery): boolean {
  return delivered.has(delivery) && !delivery.signal.aborted;
}

/** Copies the delivered event's tags to a handler's events. They never vary, so retries with explicit IDs stay identical. */
export function tagged<E extends NewEvent>(settles: readonly Delivery[], events: readonly E[]): readonly E[] {
  const tags = settles.flatMap((delivery) => inherited.get(delivery) ?? []);
  if (tags.length === 0) return events;
  return events.map((event) => ({ ...event, tags: [...new Set([event.tags ?? [], tags].flat())] }));
}

/**
 * Adds tags, a causation ID and a correlation ID to the events that acknowledge a delivery. Events with explicit IDs
 * get only the tags: they may already be stored with another cause, and would then be rejected.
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

/** Returns the highest log position among `place` and the deliveries' leases. Throws {@link LogChanged} if a restore lost a lease. */
export function latest(history: History, place: Parted, deliveries: readonly Delivery[]): Parted {
  let last = place;
  for (const { fence: position, log } of deliveries) {
    history.logFor({ position, log }, true);
    if (position > last.position) last = { position, log };
  }
  return last;
}

/**
 * Throw this from a handler to have the event redelivered after a duration such as `10s` or `1h30m`, without counting a
 * failed attempt. The delay is capped at one day.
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

/** Throw this from a handler to park (dead-letter) the event. The message is stored as the reason. */
export class Park extends Error {}

type Result = NonNullable<api.SettleRequest["results"]>[number];

/** The result of handling an event. */
export type Outcome = Pick<Result, "result" | "in" | "reason" | "begun">;

const longestPause = 24 * 3_600_000;

/** Converts a handler's exception to the result that is reported to the group. */
export function resultOf(error: unknown): Outcome {
  const reason = reasonOf(error);
  if (error instanceof Park) return { result: "park", reason };
  if (!(error instanceof RetryIn)) return { result: "retry", reason };
  return { result: "retry", reason, in: milliseconds(error.wait) > longestPause ? "24h" : error.wait };
}

export function reasonOf(error: unknown): string {
  return textOf(error, 1_000);
}

/** Returns the message of any thrown value. Unpaired surrogates are replaced, because nodes reject them. */
export function textOf(error: unknown, most?: number): string {
  let text: string;
  try {
    text = String(error instanceof Error ? error.message : error);
  } catch {
    text = "an exception without a message";
  }
  return text.slice(0, most).replace(/\p{Surrogate}/gu, "\ufffd");
}

/** Parses a duration such as 1m30s, 29.5s or 2d. Returns NaN if it is invalid. */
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

/** Reports results to a consumer group in batches, with one request in flight. */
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

  /** Reports a result, and returns the error if it was rejected. */
  tell({ position, fence, log }: Delivery, result: Outcome): Promise<unknown> {
    return new Promise((answer) => {
      this.#waiting.push({ result: { position, fence, ...result }, log, answer });
      if (!this.#sending) void this.#run();
    });
  }

  async #run(): Promise<void> {
    this.#sending = true;
    await Promise.resolve(); // batches the handlers that finish in this tick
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
          continue; // the request is idempotent
        }
        const older = error instanceof InvalidRequest && batch.some(({ result }) => result.begun === false);
        // A rejected batch is resent one by one, so that one invalid result, for example after a restore, does not fail
        // the others.
        if (older) await this.#send(batch.map(withoutBegun), log);
        else if (error instanceof Problem && ![401, 403, 404].includes(error.document.status) && batch.length > 1)
          for (const one of batch) await this.#send([one], log);
        else for (const { answer } of batch) answer(error);
        return;
      }
    }
  }
}

/** Removes the field `begun` from a result, for older nodes that reject it. */
function withoutBegun(one: Waiting): Waiting {
  const { begun: _, ...result } = one.result;
  return { ...one, result };
}
