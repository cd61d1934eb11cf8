export declare function warnOnce(message: string): void;
/** Throws a TypeError for any unknown member, even if its value is undefined. */
export declare function checkStrictly<T extends object>(method: string, options: T, known: readonly (keyof T & string)[]): void;
/**
 * Throws a TypeError for an unknown option that is unsafe to ignore. It warns once about any other, because applications
 * share option objects between calls and keep their own members in them.
 */
export declare function checkOptions<T extends object>(method: string, options: T, known: readonly (keyof T & string)[]): void;
