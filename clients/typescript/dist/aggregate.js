import { startTimer, unref } from "./attempt.js";
import { createState, guardShared } from "./begin.js";
import { checkStrictly } from "./options.js";
import { milliseconds } from "./settling.js";
/**
 * Returns a fold with an in-memory cache of its results, so that `decide` and `load` read only new events. They fold all
 * events again after an erasure, a deletion, a schema change or a restore, and always before cluster version 9.
 */
export function aggregate(options) {
    return new Aggregate(options);
}
/** The result of {@link aggregate}. Create one per fold and share it. */
export class Aggregate {
    begin;
    fold;
    /** @internal */
    clone;
    #guard;
    #entries;
    #maxAge;
    /** The cached states, least recently used first. */
    #states = new Map();
    constructor(options) {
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
    get guard() {
        this.#guard ??= guardShared(this.begin, this.clone !== undefined);
        return this.#guard;
    }
    /** @internal */
    get(key) {
        return this.#states.get(key);
    }
    /** @internal */
    put(key, state, cursor) {
        this.drop(key);
        const cached = { state, cursor, expiry: startTimer(() => this.drop(key), this.#maxAge) };
        unref(cached.expiry);
        this.#states.set(key, cached);
        if (this.#states.size > this.#entries)
            this.drop(this.#states.keys().next().value);
    }
    /** @internal */
    drop(key) {
        clearTimeout(this.#states.get(key)?.expiry);
        this.#states.delete(key);
    }
}
