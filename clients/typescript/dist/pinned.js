import { invalid } from "./names.js";
/** The event types that a client with `pinnedTypesOnly` accepts. An empty list accepts every type. */
export class PinnedTypes {
    #names;
    constructor(names) {
        this.#names = new Set([...names].sort());
    }
    /** Throws `InvalidRequest` for the first type that is not pinned. */
    check(types) {
        if (this.#names.size === 0)
            return;
        for (const type of [types ?? []].flat()) {
            if (!this.#names.has(type))
                throw invalid(`event type "${type}" is not pinned by this client; the nearest pinned type is "${this.#nearest(type)}": correct the name, or add it to the client's schemas, with version 0 if it has no schema`);
        }
    }
    checkQuery(query) {
        if (this.#names.size === 0)
            return;
        for (const item of query?.items ?? [])
            this.check(item.types);
    }
    checkConditions(conditions) {
        if (this.#names.size === 0)
            return;
        for (const condition of conditions)
            if ("query" in condition)
                this.checkQuery(condition.query);
    }
    #nearest(type) {
        const distance = (name) => editDistance([...`${type}`.toLowerCase()], [...name.toLowerCase()]);
        return [...this.#names].reduce((best, name) => (distance(name) < distance(best) ? name : best));
    }
}
/** Returns the Levenshtein distance. */
function editDistance(a, b) {
    // After i rounds, previous[j] is the distance between the first i characters of a and the first j + 1 of b.
    let previous = b.map((_, j) => j + 1);
    for (const [i, character] of a.entries()) {
        let diagonal = i;
        let left = i + 1;
        previous = previous.map((above, j) => {
            left = Math.min(diagonal + (character === b[j] ? 0 : 1), above + 1, left + 1);
            diagonal = above;
            return left;
        });
    }
    return previous.at(-1) ?? a.length;
}
