/** How many processes a worker remembers. Of the others, nodes know where it has seen them wait. */
const most = 1000;
/**
 * What functions came to when they last ran here. When one runs again, it has to come to the same, in the same order:
 * this is the same program, and steps and waits return the same again.
 *
 * A process is known by the place of the event with which it began, such as `812@LOG`. After a restore the log has
 * another id: it may lack steps that the worker has seen, and they may return something else when they are done again.
 */
export class Ways {
    #all = new Map();
    /** Returns the way of a process. Its function adds what it comes to. */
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
    /** Forgets a process that has ended. */
    forget(process) {
        this.#all.delete(process);
    }
}
