import { Unavailable } from "./errors.js";
import { queryOf } from "./events.js";
import { Fold } from "./fold.js";
import { Model, Rewritten } from "./model.js";
/** A state that the client folds from events. */
export class Folded {
    held;
    modified = false;
    model;
    #key;
    constructor(cluster, given, local) {
        const { streams = [], query = [], failOnErased = false, signal } = given;
        const chosen = "length" in query && query.length === 0 ? undefined : queryOf(query);
        if (streams.length === 0 && !chosen)
            throw new TypeError("a decision needs streams or a query to depend on");
        this.held = new Fold(given);
        this.#key = this.held.aggregate ? JSON.stringify([cluster.id, streams, chosen, failOnErased]) : "";
        this.model = new Model(cluster, streams, chosen, signal);
        this.#start();
        this.model.local = local && this.model.mayReadLocally() && this.held.restartable;
    }
    /** Rewinds to the cached or the initial state. */
    #start() {
        const cached = this.held.aggregate?.get(this.#key);
        this.model.reset(cached?.cursor);
        this.held.start(cached?.state);
        this.modified = false;
    }
    async refresh(needed) {
        const { model, held } = this;
        for (let restarted = false;; restarted = true) {
            let why = "decide modified the state";
            try {
                const events = await model.read();
                const changed = restarted || events.length > 0;
                if (!this.modified) {
                    await held.apply(events);
                    if (!model.unchecked && held.snapshot)
                        held.aggregate?.put(this.#key, held.snapshot, model.cursor);
                    return changed;
                }
                if (!changed && !needed)
                    return false;
            }
            catch (error) {
                if (error instanceof Unavailable || model.signal?.aborted)
                    throw error;
                held.aggregate?.drop(this.#key);
                // Stale state may have caused the error. The next read is complete and linearizable.
                if (!model.provisional && !(error instanceof Rewritten))
                    throw error;
                why = "events were erased, deleted or upcast";
            }
            if (held.beginIsLost())
                throw new TypeError(`cannot retry: ${why}, and begin cannot be restored; make begin a function or a class`);
            this.#start();
        }
    }
    conditions() {
        return this.model.conditions();
    }
}
