/** A shallow snapshot of an object. */
export interface Contents {
    properties: [string | symbol, PropertyDescriptor][];
    /** The entries of a map or a set, or the time of a date. */
    entries: [unknown, unknown][];
}
/** Reports whether a value is an object or a function, which === compares by reference. */
export declare function isReference(value: unknown): value is object;
export declare function isObject(value: unknown): value is object;
/** Reports whether a value is a plain object, array, map, set or date. Other classes may have fields that cannot be copied. */
export declare function isPlain(value: unknown): value is object;
export declare function haveSameClass(a: object, b: object): boolean;
export declare function contentsOf(value: object): Contents;
export declare function membersOf({ properties, entries }: Contents): unknown[];
export declare function differs(object: object, original: Contents): boolean;
/** Returns the objects that can be reached from `root` through objects that satisfy `includes`. */
export declare function reachable(root: unknown, includes: (value: unknown) => value is object): Map<object, Contents>;
/** Returns a function that reports whether an object in `root` has been modified since this call. It misses private fields. */
export declare function watch(root: unknown): () => boolean;
/** Returns `root` with copies of the plain objects in `parts`. All other objects keep their identity. */
export declare function withCopies<T>(root: T, parts: ReadonlyMap<object, Contents>): T;
/** Resets a plain object to a snapshot. */
export declare function restore(target: object, original: Contents): void;
