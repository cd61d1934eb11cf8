/** Throws a TypeError unless `options` is an object that sets only known options. */
export declare function checkOptions<T extends object>(method: string, options: T, known: readonly (keyof T & string)[]): void;
/**
 * Validates an object in which applications may also keep members of their own, such as a configuration or a decider.
 * It throws a TypeError for a misspelling of an option that is not set, and warns once about any other unknown member.
 */
export declare function checkSettings<T extends object>(method: string, settings: T, known: readonly (keyof T & string)[]): void;
