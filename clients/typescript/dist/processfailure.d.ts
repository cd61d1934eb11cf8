/**
 * Thrown by a step of a process, or by its function: no other attempt would change it, for example because a card is
 * blocked. It is stored, and the process goes on with it.
 *
 * If a step throws a subclass, `instanceof` holds for what the function gets. The class is known by its name, so keep
 * names when you bundle the program. The message is stored, and other fields are not.
 */
export declare class Failure extends Error {
    static [Symbol.hasInstance](value: unknown): boolean;
}
/** Returns the text that is stored for the failure of a step. */
export declare function stored(failure: Failure): string;
/** Returns the failure that a stored text stands for. */
export declare function restored(text: string): Failure;
