import { Erased, Unavailable } from "./errors.js";
import { queryOf } from "./events.js";
import { Model, Rewritten } from "./model.js";
import { isPlain, preserving, watch } from "./state.js";
/** A state that the client folds from events. */
export class Folded {
    state;
    modified = false;
    model;
    #folding;
    #aggregate;
    #key;
    #beginIsLost;
    constructor(cluster, given, local) {
        const { streams = [], query = [], failOnErased = false, signal } = given;
        const chosen = "length" in query && query.length === 0 ? undefined : queryOf(query);
        if (streams.length === 0 && !chosen)
            throw new TypeError("a decision needs streams or a query to depend on");
        const aggregate = hasFold(given) ? undefined : given.aggregate;
        if (!hasFold(given) && !aggregate)
            throw new TypeError("a decision needs fold, aggregate or row");
        this.#aggregate = aggregate;
        // The initial state of an aggregate is never shared, so it needs no protection.
        this.#folding = aggregate
            ? { begin: undefined, fold: aggregate.fold, failOnErased }
            : given;
        this.#key = aggregate ? JSON.stringify([cluster.id, streams, chosen, failOnErased]) : "";
        this.#beginIsLost = watch(this.#folding.begin); // class instances in it are not restored
        this.model = new Model(cluster, streams, chosen, signal);
        this.state = this.#start();
        this.model.local = local && this.model.mayReadLocally() && isPlain(this.#folding.begin);
    }
    /** Rewinds the model, and returns the cached or the initial state. */
    #start() {
        const cached = this.#aggregate?.get(this.#key);
        this.model.reset(cached?.cursor);
        this.modified = false;
        if (cached)
            return cached.state;
        return this.#aggregate ? this.#aggregate.begin() : this.#folding.begin;
    }
    async refresh(needed) {
        const { model } = this;
        for (let restarted = false;; restarted = true) {
            let why = "decide modified the state";
            try {
                const events = await model.read();
                const changed = restarted || events.length > 0;
                if (!this.modified) {
                    this.state = await foldEvents(this.#folding, this.state, events);
                    if (!model.unchecked)
                        this.#aggregate?.put(this.#key, this.state, model.cursor);
                    return changed;
                }
                if (!changed && !needed)
                    return false;
            }
            catch (error) {
                if (error instanceof Unavailable || model.signal?.aborted)
                    throw error;
                this.#aggregate?.drop(this.#key);
                // Stale state may have caused the error. The next read is complete and linearizable.
                if (!model.provisional && !(error instanceof Rewritten))
                    throw error;
                why = "events were erased, deleted or upcast";
            }
            if (this.#beginIsLost())
                throw new TypeError(`cannot retry: ${why}, and begin cannot be restored; leave the state unchanged or use an aggregate`);
            this.state = this.#start();
        }
    }
    conditions() {
        return this.model.conditions();
    }
}
/** Reports whether a decider has its own fold. */
export function hasFold(decider) {
    return "fold" in decider && decider.fold !== undefined;
}
/** Returns the state after the events, without modifying `decider.begin`. */
export async function foldEvents(decider, from, events) {
    let state = from;
    for (const event of events) {
        if (decider.failOnErased && event.erased)
            throw new Erased(event);
        // Checked for every event, because a fold may return `begin` to reset the state.
        const next = preserving(decider.begin, () => decider.fold(state, event));
        state = next instanceof Promise ? await next : next;
    }
    return state;
}
