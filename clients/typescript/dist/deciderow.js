import { apiPath } from "./endpoints.js";
import { NotFound, RowStopped } from "./errors.js";
import { readCall } from "./events.js";
import { parse } from "./json.js";
import { Model } from "./model.js";
/** Supplies the state for `decide` from a projection row on the server, instead of computing it from events. */
export class RowSource {
    held = { state: undefined };
    modified = false;
    model;
    record;
    #cluster;
    #row;
    #exists = false;
    constructor(cluster, row, signal) {
        if (!row.projection || !row.key)
            throw new TypeError("decide: row needs a projection and a key");
        this.model = new Model(cluster, [row.key], undefined, signal);
        this.record = cluster.settings.recordDecisions ? { row: { projection: row.projection, key: row.key } } : undefined;
        this.#cluster = cluster;
        this.#row = row;
    }
    async refresh() {
        const { projection, key } = this.#row;
        let validity;
        let row;
        try {
            const { text, log } = await this.#get("rows", key);
            row = parse(text);
            validity = row;
            this.model.place = { position: row.as_of, log };
        }
        catch (error) {
            if (!(error instanceof NotFound) || !error.position)
                throw error;
            validity = error.document;
            this.model.place = { position: error.position, log: error.log };
        }
        const { generation, since, definition } = await this.#projection(row?.generation);
        const redefined = row ? generation !== row.generation : !since || since > this.model.place.position;
        if (redefined || validity.stale)
            return this.#restart();
        if (!covers(definition, key))
            throw new TypeError(`decide: projection ${projection} must be keyed by event.stream and match stream ${key}`);
        this.model.basis = validity.basis;
        if (!validity.basis && !(await this.model.validateWithoutBasis(this.model.place)))
            return this.#restart();
        if (row?.failed)
            throw new RowStopped(projection, key, row.failed);
        this.#exists = row !== undefined;
        this.held.state = (row ? row.state : definition.init);
        return true;
    }
    #restart() {
        this.model.countRestart();
        return this.refresh();
    }
    conditions() {
        const { projection, key } = this.#row;
        const { basis, system } = this.model;
        if (basis)
            return [{ projection, stream: key, basis }];
        const unchanged = { query: { streams: [key] }, after: this.model.place.position };
        // A query condition does not detect the deletion of the stream.
        return [unchanged, ...(this.#exists ? [{ stream: key, exists: true }] : []), ...system];
    }
    /** Returns the projection's definition, from the cache if that has the given build (generation), and otherwise from a node. */
    async #projection(generation) {
        const key = `${this.#row.projection}@${this.model.place.log}`;
        let found = this.#cluster.projections.get(key);
        if (!found || found.generation !== generation) {
            found = parse((await this.#get()).text);
            this.#cluster.projections.set(key, found);
        }
        return found;
    }
    #get(...parts) {
        const path = apiPath("projections", this.#row.projection, ...parts);
        const call = readCall(this.#cluster, path, { signal: this.model.signal }, {});
        const headers = { ...call.headers, "cairn-schemas": this.#cluster.pins }; // the node rejects a row in another unit
        return this.#cluster.request({ ...call, headers, outsideSession: true });
    }
}
/** Reports whether a projection applies a stream's events to a row whose key is the stream's name. */
function covers({ key, match = {} }, stream) {
    const { category, stream_prefix = "", streams = [stream], within = ["*"] } = match;
    return (key?.trim() === "event.stream" &&
        (!category || stream.split("-")[0] === category) &&
        stream.startsWith(stream_prefix) &&
        streams.includes(stream) &&
        within.some((pattern) => (pattern.endsWith("*") ? stream.startsWith(pattern.slice(0, -1)) : stream === pattern)));
}
