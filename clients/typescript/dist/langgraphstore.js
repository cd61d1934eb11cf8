// LangGraph's long-term memory. The Python client uses the same storage format.
import { createHash } from "node:crypto";
import { BaseStore, } from "@langchain/langgraph-checkpoint";
import { SinceRead } from "./erasures.js";
import { CairnError, Forbidden, NotFound } from "./errors.js";
import { Cairn } from "./index.js";
import { matches } from "./langgraphfilter.js";
import { warnOnce } from "./options.js";
import { requireLinearizable } from "./session.js";
const stored = "ItemStored";
/** An item has a tag for each prefix of its namespace, up to this number of labels. */
const mostLabels = 8;
/**
 * A LangGraph store for long-term memory. Each item is a stream whose latest event has the value as JSON.
 *
 * A search returns the most recently updated items first. Like any LangGraph store without a semantic index, it ignores
 * `query`, and warns about that once. It requires cluster version 5, and read, append and delete permissions for
 * `store-*`.
 */
export class CairnStore extends BaseStore {
    #cairn;
    #category;
    #threads;
    #tags;
    constructor(cairn = new Cairn(), { category = "store", threads = "langgraph", tags } = {}) {
        super();
        if (category === "" || category.includes("-"))
            throw new TypeError(`invalid category ${JSON.stringify(category)}`);
        requireLinearizable(cairn);
        this.#cairn = cairn;
        this.#category = category;
        this.#threads = threads;
        this.#tags = tags;
    }
    /** Performs the operations in order. If one fails, earlier ones are not rolled back. */
    async batch(operations) {
        const results = [];
        for (const operation of operations)
            results.push(await this.#do(operation));
        return results;
    }
    /**
     * Deletes the erased items of a namespace. Until then it rejects writes, so that a running agent cannot restore them.
     */
    async deleteErased(namespace) {
        for await (const { erased, stream } of this.#newestOfEach([`in:${digest(namespace)}`]))
            if (erased)
                await this.#delete(stream);
    }
    async #do(operation) {
        if ("namespacePrefix" in operation)
            return this.#search(operation);
        if (!("key" in operation))
            return this.#namespaces(operation);
        const stream = `${this.#category}-${digest([...operation.namespace, operation.key])}`;
        if ("value" in operation)
            return operation.value === null ? this.#delete(stream) : this.#put(stream, operation);
        const event = await this.#newest(stream);
        return event && !event.erased ? itemOf(event) : null;
    }
    async #put(stream, { namespace, key, value }) {
        const within = `in:${digest(namespace)}`;
        const given = this.#tags?.(namespace) ?? [];
        const unerased = async () => {
            const query = { items: [{ tags: [within] }], category: this.#category };
            const [[last], before] = await Promise.all([
                this.#cairn.query(query, { raw: true, descending: true, limit: 1 }).toArray(),
                this.#newest(stream),
            ]);
            if (last?.erased || before?.erased)
                throw wasErased(namespace);
            if (!last && given.length > 0)
                await this.#checkThreads(given);
            return { last, before };
        };
        const append = new SinceRead(this.#cairn).unlessErased(async () => void (await unerased()));
        const { last, before } = await unerased();
        const below = namespace.slice(0, mostLabels).map((_, i) => `below:${digest(namespace.slice(0, i + 1))}`);
        // A namespace keeps its tags, even if another application specifies none.
        const tags = [...new Set([within, ...below, ...(last?.tags ?? []), ...given])];
        const data = { namespace, key, value, ...(before && { created: before.data.created ?? before.time }) };
        await append(stream, { type: stored, data, tags }, {});
    }
    /** Throws if the newest thread with these tags was erased, because its agent may still be running and store the data again. */
    async #checkThreads(tags) {
        const query = { items: [{ tags: [...tags] }], category: this.#threads };
        const [last] = await this.#cairn
            .query(query, { raw: true, descending: true, limit: 1 })
            .toArray()
            .catch((error) => {
            if (error instanceof Forbidden)
                return []; // an application that may not read threads cannot be running one
            throw error;
        });
        if (last?.erased)
            throw new CairnError("namespace-erased", `nothing was stored, because the last thread with ${tags.join(" and ")} was erased. Begin a new thread, or delete the erased ones, such as ${last.stream}`);
    }
    async #delete(stream) {
        await this.#cairn.delete(stream).catch(unlessMissing);
    }
    async #search({ namespacePrefix, filter = {}, limit = 10, offset = 0, query }) {
        if (query)
            warnOnce("CairnStore has no semantic index, so a search ignores its query and returns the most recently updated items; select items by namespace and filter");
        const found = [];
        for await (const item of this.#items(namespacePrefix)) {
            if (matches(item.value, filter))
                found.push(item);
            if (found.length >= offset + limit)
                break;
        }
        return found.slice(offset, offset + limit);
    }
    async #namespaces({ matchConditions = [], maxDepth, limit, offset }) {
        const prefix = matchConditions.find(({ matchType }) => matchType === "prefix")?.path ?? [];
        const found = new Map();
        for await (const { namespace } of this.#items(prefix.includes("*") ? prefix.slice(0, prefix.indexOf("*")) : prefix)) {
            const isWanted = matchConditions.every(({ matchType, path }) => {
                const start = matchType === "prefix" ? 0 : namespace.length - path.length;
                return path.length <= namespace.length && path.every((one, i) => one === "*" || one === namespace[start + i]);
            });
            const cut = namespace.slice(0, maxDepth);
            if (isWanted)
                found.set(cut.join("\0"), cut);
        }
        const sorted = [...found].sort(([a], [b]) => (a < b ? -1 : 1));
        return sorted.slice(offset, offset + limit).map(([, namespace]) => namespace);
    }
    /** Yields the items under a namespace prefix, most recently updated first. */
    async *#items(prefix) {
        const tags = prefix.length > 0 ? [`below:${digest(prefix.slice(0, mostLabels))}`] : [];
        for await (const event of this.#newestOfEach(tags))
            if (!event.erased && prefix.every((label, i) => label === event.data.namespace[i]))
                yield itemOf(event);
    }
    async *#newestOfEach(tags) {
        const streams = new Set();
        const query = { items: [{ types: [stored], tags }], category: this.#category };
        for await (const event of this.#cairn.query(query, { raw: true, descending: true })) {
            if (!streams.has(event.stream))
                yield event;
            streams.add(event.stream);
        }
    }
    async #newest(stream) {
        const events = this.#cairn.read(stream, { raw: true, descending: true, limit: 1 });
        return (await events.toArray().catch(unlessMissing))?.[0];
    }
}
function itemOf({ data: { namespace, key, value, created }, time }) {
    return { namespace, key, value, createdAt: new Date(created ?? time), updatedAt: new Date(time) };
}
/** Hashes namespace labels and keys for use in stream names and tags, which cannot be erased and so must hold no personal data. */
function digest(labels) {
    const text = labels.map((label) => `${Buffer.byteLength(label)}:${label}`).join("");
    return createHash("sha256").update(text).digest("hex").slice(0, 32);
}
function unlessMissing(error) {
    if (!(error instanceof NotFound))
        throw error;
    return undefined;
}
function wasErased(namespace) {
    const name = JSON.stringify(namespace);
    return new CairnError("namespace-erased", `nothing was stored, because items of the namespace ${name} were erased. To use it again, call deleteErased(${name})`);
}
