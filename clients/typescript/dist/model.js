import { ConditionFailed, Deleted, NotFound } from "./errors.js";
import { eventPages, readCall, schemasOf, streamPath } from "./events.js";
import { systemConditions } from "./fallback.js";
const maxConditions = 64;
/** A decision restarts at least this often, and then until `retryFor` has elapsed. */
const minRestarts = 30;
/** Events may have changed since they were read, so the state must be discarded. */
export class Stale extends Error {
}
/** The events that a decision depends on. */
export class Model {
    /** The position of the last read. */
    place = { position: 0, log: "" };
    /** Reads skip the quorum round. */
    local = false;
    /** The state started from a cached state or from a local read. */
    provisional = false;
    /** Lets nodes check that the selection is unchanged since the last read. It is undefined before cluster version 9. */
    basis;
    /** The conditions on system streams that replace a missing basis. */
    system = [];
    #started = Date.now();
    #restarts = 0;
    #cluster;
    #versions;
    #query;
    signal;
    constructor(cluster, streams, query, signal) {
        this.#cluster = cluster;
        this.#versions = new Map(streams.map((stream) => [stream, 0]));
        this.#query = query;
        this.signal = signal;
    }
    get cursor() {
        return { place: this.place, versions: new Map(this.#versions), basis: this.basis };
    }
    /** The stream of new events that specify none. */
    get first() {
        return this.#versions.keys().next().value;
    }
    /** Makes the next read linearizable, and starts it at a cached cursor or at the first event. */
    reset(cached) {
        this.place = cached?.place ?? { position: 0, log: "" };
        for (const stream of this.#versions.keys())
            this.#versions.set(stream, cached?.versions.get(stream) ?? 0);
        this.provisional = cached !== undefined;
        this.local = false;
        this.basis = cached?.basis;
    }
    /** Counts a stale read, and throws if there were too many. */
    countRestart() {
        if (++this.#restarts < minRestarts || Date.now() - this.#started < this.#cluster.settings.retryFor)
            return;
        const detail = `the selected events were erased, deleted or upcast during each of ${this.#restarts} reads; try again later`;
        throw new ConditionFailed({ type: "urn:cairn:error:condition-failed", title: "Stale read", status: 409, detail });
    }
    /** Reports whether the conditions can never hold again once they have failed, so that a delayed append cannot commit. */
    get conflictIsFinal() {
        return this.basis !== undefined || this.system.length > 0;
    }
    /** Returns the key of the queue for one of the streams, or else for the query. A stream name cannot contain NUL. */
    keyOf(stream = this.#query ? undefined : this.first) {
        return stream !== undefined && this.#versions.has(stream) ? stream : `\0${JSON.stringify(this.#query)}`;
    }
    /** Returns the key of a queue whose decisions would conflict with these events, if there is one. */
    contested(events) {
        const { turns } = this.#cluster;
        if (turns.size === 0)
            return undefined;
        for (const { stream = this.first } of events) {
            if (stream !== undefined && this.#versions.has(stream) && turns.has(stream))
                return stream;
        }
        if (!this.#query || !turns.has(this.keyOf()))
            return undefined;
        const matches = ({ types = [], tags = [] }) => events.some((e) => (types.length === 0 || types.includes(e.type)) && tags.every((tag) => e.tags?.includes(tag)));
        return !this.#query.items?.length || this.#query.items.some(matches) ? this.keyOf() : undefined;
    }
    /** Returns the conditions that the selection is unchanged since the last read. */
    conditions() {
        const { basis, system } = this;
        const streams = [...this.#versions.keys()];
        const queries = this.#query ? [this.#query] : [];
        if (basis)
            return [...streams.map((stream) => ({ stream, basis })), ...queries.map((query) => ({ query, basis }))];
        const fits = streams.length + queries.length + system.length <= maxConditions;
        const versions = fits ? [...this.#versions].map(([stream, version]) => ({ stream, version })) : [];
        if (!fits)
            queries.push({ streams });
        return [...versions, ...queries.map((query) => ({ query, after: this.place.position })), ...system];
    }
    /** Returns the events since the last call in log order, or throws `Stale`. All sources are read at the position of the first. */
    async read() {
        const { place: before, basis, local, signal } = this;
        const cluster = this.#cluster;
        const { floor, newest } = cluster.history;
        this.provisional ||= local;
        if (local && before.log && before.log !== newest)
            throw new Stale();
        const since = before.position > 0 ? `${before.position}@${before.log}` : undefined;
        const minPosition = local ? `${Math.max(floor, before.position)}@${newest}` : since;
        const found = new Map();
        let atPosition;
        let vouched = !since || basis !== undefined;
        const accept = async ({ node, log, position }, body) => {
            await cluster.history.check(node, log, before);
            if (body.stale)
                throw new Stale();
            cluster.hasBasis = body.basis !== undefined;
            vouched &&= cluster.hasBasis;
            if (!vouched && (local || basis))
                throw new Stale();
            this.basis = vouched ? body.basis : undefined;
            this.place = { position, log };
            atPosition = `${position}@${log}`;
        };
        const read = async ({ path, body }, start) => {
            const options = { signal, local, minPosition, atPosition, limit: 1_000 };
            const call = readCall(cluster, path, options, { ...start, basis, schema: schemasOf(cluster) }, body);
            let version = 0;
            for await (const page of eventPages(cluster, call)) {
                await accept(page.answer, page);
                version = page.version ?? 0;
                for (const event of page.events)
                    found.set(event.position, event);
            }
            return version;
        };
        for (const [stream, version] of this.#versions) {
            try {
                this.#versions.set(stream, await read(streamSource(stream), { from: version + 1 }));
            }
            catch (error) {
                if (error instanceof Deleted)
                    throw new Stale();
                if (!(error instanceof NotFound) || !error.position)
                    throw error;
                await accept(error, error.document);
                if (version > 0)
                    throw new Stale();
            }
        }
        if (this.#query)
            await read(querySource(this.#query), { after: since });
        if (!this.basis && !(await this.validateWithoutBasis(since ? before : this.place)))
            throw new Stale();
        return [...found.values()].sort((a, b) => a.position - b.position);
    }
    /** Sets `system`, and reports whether the events that were read at `place` are still valid. */
    async validateWithoutBasis(place) {
        const sources = [...this.#versions.keys()].map(streamSource).concat(this.#query ? querySource(this.#query) : []);
        const system = await systemConditions(this.#cluster, sources, place, this.signal);
        this.system = system ?? [];
        return system !== undefined;
    }
}
const streamSource = (stream) => ({ path: `${streamPath(stream)}/events` });
const querySource = (query) => ({ path: "/v1/query", body: { query } });
