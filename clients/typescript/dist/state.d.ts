/** Runs a callback and undoes its modifications of `begin`, but keeps them in the result. */
export declare function preserving<T>(begin: unknown, callback: () => T | Promise<T>): T | Promise<T>;
/**
 * Returns a function that reports whether an object in `root` has been modified since this call. It also inspects class
 * instances, except for their private fields.
 */
export declare function watch(root: unknown): () => boolean;
/** Reports whether a value contains no class instances, other than arrays, maps, sets and dates. */
export declare function isPlain(root: unknown): boolean;
