import { startTimer, unref } from "./attempt.js";
import { createState, type Guard, guardShared, type StateFactory } from "./begin.js";
import type { AnyEvent, Recorded } from "./events.js";
import type { Cursor } from "./model.js";
import { checkStrictly } from "./options.js";
import { milliseconds } from "./settling.js";
import type { Snapshot } from "./snapshot.js";

export interface AggregateOptions<E extends AnyEvent, S, B = () => S> {
  /** Creates the state before the first event: a function without side effects, or a class. */
  begin: B;
  /** Returns the state after an event. It may modify the state, which must depend only on the events. */
  fold: (state: S, event: Recorded<E>) => S | Promise<S>;
  /**
   * Returns a deep copy that keeps constants that are compared with ===. It is required for class instances, and to cache a
   * state with getters. A copy that may behave differently from the original is not used.
   */
  clone?: (state: S) => S;
  cache?: {
    /** The number of states to keep, 1,000 by default. The least recently used one is evicted first. */
    entries?: number;
    /** How long an unused state is kept, "10m" by default. This limits how long erased data remains in memory. */
    maxAge?: string;
  };
}

/**
 * Returns a fold with an in-memory cache of its results, so that `decide` and `load` read only new events. They fold all
 * events again after an erasure, a deletion, a schema change or a restore, and always before cluster version 9.
 */
export function aggregate<E extends AnyEvent, S>(options: AggregateOptions<E, S, StateFactory<S>>): Aggregate<E, S> {
  return new Aggregate(options);
}

/** The result of {@link aggregate}. Create one per fold and share it. */
export class Aggregate<E extends AnyEvent, S> {
  readonly begin: () => S;
  readonly fold: (state: S, event: Recorded<E>) => S | Promise<S>;
  /** @internal */
  readonly clone: ((state: S) => S) | undefined;
  #guard: Guard | undefined;
  readonly #entries: number;
  readonly #maxAge: number;
  /** The cached states, least recently used first. */
  readonly #states = new Map<string, { state: Snapshot<S>; cursor: Cursor; expiry: ReturnType<typeof setTimeout> }>();

  constructor(options: AggregateOptions<E, S, StateFactory<S>>) {
    checkStrictly("aggregate", options, ["begin", "fold", "clone", "cache"]);
    const { begin, fold, clone, cache = {} } = options;
    checkStrictly("aggregate cache", cache, ["entries", "maxAge"]);
    if (typeof begin !== "function" || typeof fold !== "function")
      throw new TypeError("aggregate: begin and fold must be functions");
    this.begin = () => createState({ begin });
    this.fold = fold;
    this.clone = clone;
    this.#entries = cache.entries ?? 1_000;
    this.#maxAge = milliseconds(cache.maxAge ?? "10m");
    if (!(this.#entries >= 0 && this.#maxAge > 0))
      throw new TypeError('aggregate: entries must be 0 or more, and maxAge a duration such as "10m"');
  }

  /** @internal */
  get guard(): Guard {
    this.#guard ??= guardShared(this.begin, this.clone !== undefined);
    return this.#guard;
  }

  /** @internal */
  get(key: string): { state: Snapshot<S>; cursor: Cursor } | undefined {
    return this.#states.get(key);
  }

  /** @internal */
  put(key: string, state: Snapshot<S>, cursor: Cursor): void {
    this.drop(key);
    const cached = { state, cursor, expiry: startTimer(() => this.drop(key), this.#maxAge) };
    unref(cached.expiry);
    this.#states.set(key, cached);
    if (this.#states.size > this.#entries) this.drop(this.#states.keys().next().value as string);
  }

  /** @internal */
  drop(key: string): void {
    clearTimeout(this.#states.get(key)?.expiry);
    this.#states.delete(key);
  }
}
