import type { Parted } from "./history.js";
/** Stores the progress of a subscription, as a string of the form `position@log`. */
export interface CheckpointStore {
    /** Returns the last saved checkpoint, or undefined if there is none. */
    load(): Promise<string | undefined> | string | undefined;
    /** Replaces the checkpoint. */
    save(place: string): Promise<void> | void;
}
/** Saves the progress of a subscription periodically, and whenever it waits for events. */
export declare class Progress {
    #private;
    constructor(store: CheckpointStore);
    load(): Promise<string | undefined>;
    /** Saves the checkpoint if the interval has elapsed. */
    reach(place: Parted): Promise<void>;
    save({ position, log }: Parted): Promise<void>;
}
