import { createHash } from "node:crypto";
import { SinceRead } from "./erasures.js";
import { CairnError, NotFound } from "./errors.js";
import { stringify } from "./json.js";
import { appendParts, fits, joined } from "./parts.js";
/** The event type of a checkpoint, which contains the values that changed. */
export const saved = "CheckpointSaved";
/** The event type of a task's pending writes. */
export const written = "WritesSaved";
/** The maximum number of items in one query, which keeps it below the nodes' limit of 256 index terms. */
const mostItems = 100;
/** LangGraph's serializer returns this placeholder for a value that contains, for example, a bigint. */
const unwritable = '"[unable to serialize';
/** The stream of one thread of LangGraph. */
export class ThreadStream {
    name;
    thread;
    #cairn;
    #serde;
    #sinceRead;
    constructor(cairn, serde, category, thread) {
        const name = `${category}-${thread}`;
        const usable = new TextEncoder().encode(name).length <= 512 && !/\p{Cc}|\p{Surrogate}/u.test(name);
        this.name = usable ? name : `${category}-${digest(thread)}`;
        this.thread = thread;
        this.#cairn = cairn;
        this.#serde = serde;
        this.#sinceRead = new SinceRead(cairn);
    }
    /** Returns the events that match any item. It only requires read permission for this stream. */
    find(items, options = {}) {
        return this.#cairn
            .query({ items: [...items], streams: [this.name] }, { raw: true, ...options })
            .toArray();
    }
    /** Returns the latest matching event, and the position of the read. */
    async newest(item) {
        const found = this.#cairn.query({ items: [item], streams: [this.name] }, { raw: true, descending: true, limit: 1 });
        const [event] = await found.toArray();
        return { event, seen: found.position };
    }
    /** Like `find`, but splits a long list of items into several queries. */
    async findAll(items) {
        const some = Array.from({ length: Math.ceil(items.length / mostItems) }, (_, i) => this.find(items.slice(i * mostItems, (i + 1) * mostItems)));
        return (await Promise.all(some)).flat();
    }
    /** Yields all events of a graph, the newest first. */
    backwards(namespace) {
        const items = [{ tags: [tagOf("namespace", namespace)] }];
        return this.#cairn.query({ items, streams: [this.name] }, { raw: true, descending: true });
    }
    /** Throws if the thread was truncated, because it could otherwise be mistaken for a new one. */
    async checkBeginning() {
        const [first] = await this.#cairn
            .read(this.name, { limit: 1, raw: true })
            .toArray()
            .catch((error) => {
            if (error instanceof NotFound)
                return [];
            throw error;
        });
        const begins = first?.type === saved ? first.data?.parent === undefined : first?.meta?.["begins"] === true;
        if (first && first.version > 1 && !begins)
            throw this.lost("the beginning of the thread was deleted");
    }
    lost(why) {
        const how = `To start over, delete the whole thread: deleteThread(${JSON.stringify(this.thread)})`;
        return new CairnError("thread-lost", `thread ${this.thread} can't be loaded: ${why}. ${how}`);
    }
    /** Returns the error for a thread that the Python saver created. */
    foreign() {
        const how = "Use another thread_id, or give each application its own category: new CairnSaver(cairn, { category })";
        return new CairnError("thread-foreign", `thread ${this.thread} was saved by LangGraph for Python, and only a Python application can resume it. ${how}`);
    }
    /**
     * Serializes a value. Call it before any await, because LangGraph continues while it saves, and a graph node may
     * modify the value. Errors are deferred to `append`, so that earlier saves still complete.
     */
    snapshot(value) {
        const taken = (async () => this.#serde.dumpsTyped(value))();
        taken.catch(() => undefined);
        return taken;
    }
    /**
     * Appends an event with a value of any size, and returns its position. `check` must throw if the run has read data
     * that is now erased.
     */
    async append(event, head, value, options, check) {
        const append = this.#sinceRead.unlessErased(check);
        const [format, bytes] = await value;
        const text = format === "json" ? new TextDecoder().decode(bytes) : undefined;
        if (text?.startsWith(unwritable))
            throw new TypeError(`thread ${this.thread} was not changed: the state has a value that can't be saved, such as a bigint. Convert it to a string or a number`);
        let data;
        if (text !== undefined && fits(`[${stringify(head)},${text}]`))
            data = { ...head, value: JSON.parse(text) };
        else {
            const begins = event.type === saved && head.parent === undefined;
            const like = { tags: event.tags ?? [], ...(begins && { meta: { begins } }) };
            data = { ...head, parts: await appendParts(append, this.name, bytes, like, options), format };
        }
        return (await append(this.name, { ...event, data }, options)).last_position;
    }
    /** Deserializes the value of an event. If it was too large for one event, `others` must include the events with its chunks. */
    async valueOf({ data, erased, position }, others) {
        if (erased)
            throw this.lost(`the data of the event at position ${position} were erased`);
        if (isForeign(data))
            throw this.foreign();
        if ("value" in data) {
            if (typeof data.value === "string")
                throw this.lost(`its state at position ${position} had a value that can't be saved`);
            const text = JSON.stringify(data.value, (_, value) => (typeof value === "bigint" ? Number(value) : value));
            return this.#serde.loadsTyped("json", text);
        }
        const bytes = joined(data.parts, others);
        if (!bytes)
            throw this.lost(`parts of the value at position ${position} were erased or deleted`);
        return this.#serde.loadsTyped(data.format, bytes);
    }
}
/** Reports whether the data was written by the Python saver, which uses another serialization. */
export function isForeign(data) {
    return "bytes" in data || data.format?.endsWith("+zlib") === true || data.format?.startsWith("msgpack") === true;
}
const kinds = ["namespace", "checkpoint", "writes", "turn", "once"];
/** Returns the application's tags of an event, without the saver's own. */
export function givenTags({ tags = [] }) {
    return tags.filter((tag) => !kinds.some((kind) => tag.startsWith(`${kind}:`)));
}
/** Returns one of the saver's tags. It uses a digest if the names would not form a valid tag. */
export function tagOf(kind, ...names) {
    const tag = `${kind}:${names.join(" ").trimEnd()}`;
    return new TextEncoder().encode(tag).length <= 256 && !/\p{Surrogate}/u.test(tag) ? tag : `${kind}:${digest(tag)}`;
}
function digest(text) {
    return createHash("sha256").update(text).digest("base64url");
}
