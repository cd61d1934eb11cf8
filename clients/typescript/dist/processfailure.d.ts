/**
 * A permanent error of a step or a process, such as a blocked card. It is stored instead of being retried, and the
 * process can catch it.
 *
 * `instanceof` works for subclasses, also in replays. Classes are stored by name, so do not minify their names. The
 * message is stored, but other fields are not.
 */
export declare class Failure extends Error {
    static [Symbol.hasInstance](value: unknown): boolean;
}
/** Returns the text that is stored for the failure of a step. */
export declare function stored(failure: Failure): string;
/** Reverses {@link stored}. */
export declare function restored(text: string): Failure;
