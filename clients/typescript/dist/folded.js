import { Unavailable } from "./errors.js";
import { queryOf } from "./events.js";
import { Fold } from "./fold.js";
import { Model, Stale } from "./model.js";
/** Supplies the state for `decide` by reading events and applying the application's `fold` function to them. */
export class Folded {
    held;
    modified = false;
    model;
    record;
    #key;
    constructor(cluster, given, local) {
        const { streams = [], query = [], failOnErased = false, signal } = given;
        const chosen = "length" in query && query.length === 0 ? undefined : queryOf(query);
        if (streams.length === 0 && !chosen)
            throw new TypeError("a decision needs streams or a query to depend on");
        this.held = new Fold(given);
        this.#key = this.held.aggregate ? JSON.stringify([cluster.id, streams, chosen, failOnErased]) : "";
        this.model = new Model(cluster, streams, chosen, signal);
        this.record = cluster.settings.recordDecisions ? this.model.selection : undefined;
        this.#start();
        this.model.local = local && cluster.hasBasis && !cluster.history.isFloorLost && this.held.restartable;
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
        // Before cluster version 9, nodes cannot confirm that the events read earlier are unchanged, so a retry reads them all again. That is
        // impossible if `fold` has modified a class instance in `begin`, because the initial state is then lost.
        const rereads = model.place.position > 0 && !model.basis && !held.beginIsLost();
        if (rereads)
            this.#start();
        for (let restarted = rereads;; restarted = true) {
            let why = "decide modified the state";
            try {
                const events = await model.read();
                const changed = restarted || events.length > 0;
                if (!this.modified) {
                    await held.apply(events);
                    if (model.basis && held.snapshot)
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
                // An outdated cached state or local read may have caused the error, so retry with a full, linearizable read.
                if (error instanceof Stale)
                    model.countRestart();
                else if (!model.provisional)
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
