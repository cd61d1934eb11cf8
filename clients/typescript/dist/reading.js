import { parse } from "./json.js";
/** The result of a read. Pages are fetched during iteration, all at the same position. */
export class Found {
    #items;
    #position = 0;
    constructor(items) {
        this.#items = items;
    }
    /** The position of the read, or 0 before iteration starts. */
    get position() {
        return this.#position;
    }
    [Symbol.asyncIterator]() {
        return this.#items((position) => {
            this.#position = position;
        });
    }
    /** Fetches all pages into an array. */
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
     * The version of the stream at the time of the read, even if only some events were read. It is 0 before iteration
     * starts.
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
/** Yields consecutive pages. `next` returns the call for the following page, or undefined after the last. */
export async function* pages(cluster, first, next) {
    let pending = cluster.request(first);
    for (let second = false; pending; second = true) {
        const answer = await pending;
        const page = { ...(answer.body ?? parse(answer.text)), answer };
        const call = next(page);
        pending = undefined;
        if (call && second) {
            // A caller that needs a second page probably needs more, so the next one is prefetched.
            pending = cluster.request(call);
            pending.catch(() => undefined); // the caller may never await it
        }
        yield page;
        if (call && !pending)
            pending = cluster.request(call);
    }
}
/** The maximum number of items in a page. */
export const pageSize = 1_000;
/** Adds query parameters to a path, omitting undefined and empty values. */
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
