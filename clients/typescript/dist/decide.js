import { pause } from "./attempt.js";
import { ConditionFailed, Deleted, Erased, NotFound } from "./errors.js";
import { eventPages, queryOf, readCall, schemasOf, streamPath, } from "./events.js";
import { complete, newId } from "./ids.js";
import { checkOptions } from "./options.js";
import { answering, latest, settling } from "./settling.js";
import { preserving, watch } from "./state.js";
import { QueuePlace } from "./turns.js";
/**
 * Reads, decides and appends. If another program was faster, it reads the new events and decides
 * again.
 */
export async function decide(cluster, appends, decider) {
    checkOptions("decide", decider, [
        "streams",
        "query",
        "begin",
        "fold",
        "failOnErased",
        "decide",
        "tries",
        "settles",
        "signal",
    ]);
    const { streams = [], query = [], settles = [], tries = 30, signal } = decider;
    const chosen = "length" in query && query.length === 0 ? undefined : queryOf(query);
    if (streams.length === 0 && !chosen)
        throw new TypeError("a decision needs streams or a query to depend on");
    let model = new Model(cluster, streams, chosen, signal);
    let state = decider.begin;
    const patience = decider.tries === undefined ? Date.now() + cluster.settings.retryFor : 0;
    let tried = 0;
    const mayTryAgain = () => tried < tries || Date.now() < patience;
    const queued = new QueuePlace(cluster.turns);
    let decided = []; // none = it has to decide again
    let modified = false; // decide has modified the state, so it is no longer the fold of the events
    const beginIsLost = watch(decider.begin); // class instances in it are not restored
    const restart = () => {
        model = new Model(cluster, streams, chosen, signal);
        state = decider.begin;
        decided = [];
        modified = false;
    };
    try {
        for (let conflicts = 0;;) {
            const begun = performance.now();
            let events;
            try {
                events = await model.read();
            }
            catch (error) {
                tried++;
                if (!(error instanceof Deleted) || !mayTryAgain())
                    throw error;
                // The state has events of a stream that was deleted since.
                restart();
                continue;
            }
            if (modified && (events.length > 0 || decided.length === 0)) {
                if (beginIsLost())
                    throw new TypeError("cannot retry: decide modified the state, and begin cannot be restored; leave the state unchanged in decide");
                restart();
                continue;
            }
            state = await foldEvents(decider, state, events);
            if (events.length > 0 || decided.length === 0) {
                tried++;
                const folded = state;
                const isModified = watch(folded);
                [state, decided] = await runCommand(decider, state);
                modified = !Object.is(state, folded) || isModified(); // modifying a part of begin yields a copy
            }
            if (decided.length === 0)
                return { state, appended: undefined };
            const contested = queued.hasQueued || !mayTryAgain() ? undefined : model.contested(decided);
            if (contested !== undefined) {
                await queued.takeTurn(contested, signal); // it must not overtake those that wait
                continue;
            }
            // If all ids are the program's own, another program may append exactly the same. The key tells
            // them apart.
            const key = decided.every((event) => event.id !== undefined) ? newId() : undefined;
            const added = complete(cluster, answering(settles, decided), streams[0], true);
            const append = { events: added, conditions: model.conditions(), ...settling(settles) };
            const place = latest(cluster.history, model.place, settles);
            try {
                return { state, appended: await appends.untilKnown(append, { key, place, signal, settles }) };
            }
            catch (error) {
                if (!(error instanceof ConditionFailed) || !mayTryAgain())
                    throw error;
                decided = [];
                conflicts++;
                const took = performance.now() - begun;
                const waited = await queued.takeTurn(model.keyOf(error.document.stream), signal);
                if (!waited && conflicts > 1)
                    await spreadOut(conflicts, took, signal);
            }
        }
    }
    finally {
        queued.leave();
    }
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
/** Returns the state after `decider.decide`, which may have modified it, and the new events. */
export async function runCommand(decider, state) {
    const withState = (events) => {
        if (!Array.isArray(events))
            throw new TypeError("decide must return an array of events, or [] if there is nothing to do");
        return [state, events];
    };
    return preserving(decider.begin, () => {
        const events = decider.decide(state);
        return "then" in Object(events)
            ? Promise.resolve(events).then(withState)
            : withState(events);
    });
}
/** For how many tries of other programs a decision pauses at most. */
const crowd = 16;
/**
 * Pauses after a try that took so long and lost against another program. The pause shrinks with each
 * conflict: if it grew, newer decisions would win for ever.
 */
function spreadOut(conflicts, took, signal) {
    return pause(Math.random() * Math.min(took * Math.max(crowd / conflicts, 1), 1_000), signal);
}
/** The events that a decision depends on. */
class Model {
    /** Everything up to here was read. */
    place = { position: 0, log: "" };
    #cluster;
    #versions;
    #query;
    #signal;
    constructor(cluster, streams, query, signal) {
        this.#cluster = cluster;
        this.#versions = new Map(streams.map((stream) => [stream, 0]));
        this.#query = query;
        this.#signal = signal;
    }
    /** Returns the key of the queue for one of the streams, or else for the query. No stream has a name like that. */
    keyOf(stream) {
        return stream !== undefined && this.#versions.has(stream) ? stream : `\0${JSON.stringify(this.#query)}`;
    }
    /** Returns the key of a queue whose decisions would lose against these events, if there is one. */
    contested(events) {
        const { turns } = this.#cluster;
        if (turns.size === 0)
            return undefined;
        const [first] = this.#versions.keys();
        for (const { stream = first } of events) {
            if (stream !== undefined && this.#versions.has(stream) && turns.has(stream))
                return stream;
        }
        if (!this.#query || !turns.has(this.keyOf()))
            return undefined;
        const matches = ({ types = [], tags = [] }) => events.some((e) => (types.length === 0 || types.includes(e.type)) && tags.every((tag) => e.tags?.includes(tag)));
        return !this.#query.items?.length || this.#query.items.some(matches) ? this.keyOf() : undefined;
    }
    /** Requires that none of the events was added since the last read. */
    conditions() {
        const conditions = [...this.#versions].map(([stream, version]) => ({ stream, version }));
        if (this.#query)
            conditions.push({ query: this.#query, after: this.place.position });
        return conditions;
    }
    /**
     * Returns the events that are new since the last call, in their order. All reads are as of the
     * same position: that of the first.
     */
    async read() {
        const before = this.place;
        const found = new Map();
        const schema = schemasOf(this.#cluster);
        let at = 0;
        const note = async ({ node, log, position }) => {
            await this.#cluster.history.check(node, log, before);
            this.place = { position, log };
            at = position;
        };
        const read = async (path, options, parameters, body) => {
            const as = { signal: this.#signal, ...(at > 0 && { atPosition: `${at}@${this.place.log}` }), ...options };
            let version = 0;
            for await (const page of eventPages(this.#cluster, readCall(this.#cluster, path, as, { limit: 1_000, schema, ...parameters }, body))) {
                await note(page.answer);
                version = page.version ?? 0;
                for (const event of page.events)
                    found.set(event.position, event);
            }
            return version;
        };
        const since = before.position > 0 ? `${before.position}@${before.log}` : undefined;
        for (const [stream, version] of this.#versions) {
            try {
                // The version was read as of that position. If the cluster has another log now, it is the
                // same there if that log has it.
                const now = await read(`${streamPath(stream)}/events`, { minPosition: since }, { from: version + 1 });
                this.#versions.set(stream, now);
            }
            catch (error) {
                if (!(error instanceof NotFound) || version > 0 || !error.position)
                    throw error;
                await note(error); // the stream does not exist
            }
        }
        if (this.#query)
            await read("/v1/query", { after: since }, {}, { query: this.#query });
        return [...found.values()].sort((a, b) => a.position - b.position);
    }
}
