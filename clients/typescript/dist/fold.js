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
    /** The initial state, if the application passed a value rather than a factory. Other `decide` calls may share its objects. */
    shared;
    /** Reports whether a callback has modified a class instance in the initial state, which then cannot be used for a retry. */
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
    /** Whether the initial state can always be recovered for a retry, because it shares no class instances. */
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
                // Protect the shared initial state at every event, not just the first, because `fold` may return it to reset the state.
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
/** Calls `decide`, and returns the possibly modified state and the new events. It undoes changes to the shared initial state. */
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
        result.catch(() => undefined); // avoids an unhandled rejection if `check` throws before the await
        check?.(false);
        awaited = true;
        return await result;
    }
    finally {
        check?.(awaited);
    }
}
