/** Runs a callback, and undoes its changes to the initial state `begin`. The result gets copies of the changed objects. */
export declare function preserving<T>(begin: unknown, callback: () => T | Promise<T>): T | Promise<T>;
