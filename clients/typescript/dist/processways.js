/** The number of processes whose calls a worker remembers. For the others, only the nodes' check for nondeterminism applies. */
const most = 1000;
/**
 * The sequence of calls that each process made in this worker. A replay must make the same calls in the same order,
 * because it runs the same code with the same results.
 *
 * The key is the position of the start event, such as `812@LOG`. It includes the log ID because a restore can lose
 * steps, which may then return different results.
 */
export class Ways {
    #all = new Map();
    /** Returns the calls of a process. The caller appends to the array. */
    find(process) {
        const way = this.#all.get(process) ?? [];
        this.#all.delete(process);
        for (const oldest of this.#all.keys()) {
            if (this.#all.size < most)
                break;
            this.#all.delete(oldest);
        }
        this.#all.set(process, way);
        return way;
    }
    forget(process) {
        this.#all.delete(process);
    }
}
