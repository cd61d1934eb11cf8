import { parse } from "./json.js";
/** What a read found. Pages are fetched while the loop goes on, all as of the same position. */
export class Found {
    #items;
    #position = 0;
    constructor(items) {
        this.#items = items;
    }
    /** The position as of which it was read. 0 = nothing was read yet. */
    get position() {
        return this.#position;
    }
    [Symbol.asyncIterator]() {
        return this.#items((position) => {
            this.#position = position;
        });
    }
    /** Returns everything at once. */
    async toArray() {
        const all = [];
        for await (const item of this)
            all.push(item);
        return all;
    }
}
/** The events of a stream. */
export class FoundInStream extends Found {
    #version = 0;
    /** @internal */
    constructor(items) {
        super((note) => items((position, version = this.#version) => {
            note(position);
            this.#version = version;
        }));
    }
    /**
     * The version that the stream had when it was read, also if the loop gets only some of its events. 0 =
     * nothing was read yet.
     */
    get version() {
        return this.#version;
    }
}
/** The rows of a projection. */
export class FoundRows extends Found {
    #deleted;
    #failed;
    /** @internal */
    constructor(items) {
        super((note) => items((position, deleted, failed) => {
            note(position);
            this.#deleted = deleted;
            this.#failed = failed;
        }));
    }
    /** The rows that a read of the past lacks because their streams were deleted, if any. */
    get deleted() {
        return this.#deleted;
    }
    /** The rows read so far for which `where` failed, if any. */
    get failed() {
        return this.#failed;
    }
}
/** Fetches page after page. `next` returns the call for the page after this one, or undefined. */
export async function* pages(cluster, first, next) {
    let pending = cluster.request(first);
    for (let second = false; pending; second = true) {
        const answer = await pending;
        const page = { ...(answer.body ?? parse(answer.text)), answer };
        const call = next(page);
        pending = undefined;
        if (call && second) {
            // A caller that needs a second page probably reads on. So the next one is fetched while this
            // one is used.
            pending = cluster.request(call);
            pending.catch(() => undefined); // the loop may have ended
        }
        yield page;
        if (call && !pending)
            pending = cluster.request(call);
    }
}
/** Most items of a page. */
export const pageSize = 1_000;
/**
 * Adds parameters to a path. Those that are undefined are left out, and those with an empty text or
 * list.
 */
export function withQuery(path, parameters) {
    const query = new URLSearchParams();
    for (const [name, value] of Object.entries(parameters)) {
        for (const one of Array.isArray(value) ? value : [value]) {
            if (one !== undefined && one !== "")
                query.append(name, one instanceof Date ? one.toISOString() : String(one));
        }
    }
    const text = query.toString();
    return text ? `${path}?${text}` : path;
}
