/** The interval between checkpoints while events keep arriving, in milliseconds. */
const saveEvery = 100;
/** Saves the progress of a subscription periodically, and whenever it waits for events. */
export class Progress {
    #store;
    #saved = "";
    #savedAt = 0;
    constructor(store) {
        this.#store = store;
    }
    async load() {
        this.#saved = (await this.#store.load()) ?? "";
        return this.#saved || undefined;
    }
    /** Saves the checkpoint if the interval has elapsed. */
    async reach(place) {
        if (Date.now() - this.#savedAt >= saveEvery)
            await this.save(place);
    }
    async save({ position, log }) {
        const place = `${position}@${log}`;
        if (place === this.#saved || !log)
            return;
        await this.#store.save(place);
        this.#saved = place;
        this.#savedAt = Date.now();
    }
}
