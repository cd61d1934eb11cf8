import { createState, guardShared, guardValue } from "./begin.js";
import { Erased } from "./errors.js";
import { copyJson } from "./json.js";
import { isObject, isPlain, isReference, reachable, watch } from "./objects.js";
import { snapshotOfTwin } from "./snapshot.js";
import { preserving } from "./state.js";
/** The state of one decision while events are applied to it. It does no I/O, so the test kit uses it too. */
export class Fold {
    state = undefined;
    /** The state after the last call of `apply`, if it belongs to an aggregate and can be cached. */
    snapshot;
    aggregate;
    /** `begin`, if it is a value rather than a factory. Other decisions may use the same objects. */
    shared;
    /** Reports whether a class instance in `shared` was modified, which makes a restart impossible. */
    beginIsLost;
    guard;
    #create;
    #reducer;
    #failOnErased;
    #initial = true;
    constructor(model) {
        this.aggregate = "aggregate" in model && !("fold" in model && model.fold) ? model.aggregate : undefined;
        const reducer = this.aggregate ?? model;
        if (!reducer.fold)
            throw new TypeError("a decision needs fold, aggregate or row");
        if (typeof reducer.begin === "function")
            this.#create = () => createState(reducer);
        else
            this.shared = reducer.begin;
        this.beginIsLost = watch(this.shared);
        this.guard = this.aggregate?.guard ?? (this.#create ? guardShared(this.#create, false) : guardValue(this.shared));
        this.#reducer = reducer;
        this.#failOnErased = model.failOnErased ?? false;
    }
    /** Reports whether a restart is possible whatever the callbacks modify. */
    get restartable() {
        return [...reachable(this.shared, isObject).keys()].every(isPlain);
    }
    /** Starts or restarts from a cached state, or from the initial one. */
    start(cached) {
        const create = cached?.copy ?? this.#create;
        this.state = create ? create() : this.shared;
        this.snapshot = cached ?? (this.aggregate && { copy: this.aggregate.begin });
        this.#initial = !cached;
    }
    async apply(events) {
        if (events.length === 0 && !this.#initial)
            return;
        const before = this.snapshot;
        const clone = this.aggregate?.clone;
        // The events are folded a second time into a separate state for the cache. That pass needs copies, because the fold
        // may keep or modify an event's data.
        const copies = before ? copyJson(events) : [];
        const state = await this.#reduce(this.state, events);
        this.state = state;
        this.#initial = false;
        if (!before)
            return;
        if (isReference(state))
            this.snapshot = snapshotOfTwin(state, await this.#reduce(before.copy(), copies), clone);
        else
            this.snapshot = { copy: () => state };
    }
    async #reduce(from, events) {
        const check = this.guard();
        let state = from;
        try {
            for (const event of events) {
                if (this.#failOnErased && event.erased)
                    throw new Erased(event);
                // Every event needs the protection, because a fold may return `begin` to reset the state.
                const next = preserving(this.shared, () => this.#reducer.fold(state, event));
                state = next instanceof Promise ? await next : next;
            }
        }
        finally {
            check(false);
        }
        return state;
    }
}
/** Returns the state after `decide`, which may have modified it, and the new events. It leaves `shared` unchanged. */
export async function runCommand(decide, { state, shared, guard }) {
    const withState = (events) => {
        if (!Array.isArray(events))
            throw new TypeError("decide must return an array of events, or [] if there is nothing to do");
        return [state, events];
    };
    const check = guard?.();
    let awaited = false;
    try {
        const result = preserving(shared, () => {
            const events = decide(state);
            return "then" in Object(events)
                ? Promise.resolve(events).then(withState)
                : withState(events);
        });
        if (!(result instanceof Promise))
            return result;
        result.catch(() => undefined); // the check may throw before the result is awaited
        check?.(false);
        awaited = true;
        return await result;
    }
    finally {
        check?.(awaited);
    }
}
