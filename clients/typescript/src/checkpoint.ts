import type { Parted } from "./history.js";

/** Stores the progress of a subscription, as a string of the form `position@log`. */
export interface CheckpointStore {
  /** Returns the last saved checkpoint, or undefined if there is none. */
  load(): Promise<string | undefined> | string | undefined;
  /** Replaces the checkpoint. */
  save(place: string): Promise<void> | void;
}

/** The interval between checkpoints while events keep arriving, in milliseconds. */
const saveEvery = 100;

/** Saves the progress of a subscription periodically, and whenever it waits for events. */
export class Progress {
  readonly #store: CheckpointStore;
  #saved = "";
  #savedAt = 0;

  constructor(store: CheckpointStore) {
    this.#store = store;
  }

  async load(): Promise<string | undefined> {
    this.#saved = (await this.#store.load()) ?? "";
    return this.#saved || undefined;
  }

  /** Saves the checkpoint if the interval has elapsed. */
  async reach(place: Parted): Promise<void> {
    if (Date.now() - this.#savedAt >= saveEvery) await this.save(place);
  }

  async save({ position, log }: Parted): Promise<void> {
    const place = `${position}@${log}`;
    if (place === this.#saved || !log) return;
    await this.#store.save(place);
    this.#saved = place;
    this.#savedAt = Date.now();
  }
}
