/** Runs a callback and undoes its modifications of `begin`, but keeps them in the result. */
export declare function preserving<T>(begin: unknown, callback: () => T | Promise<T>): T | Promise<T>;
