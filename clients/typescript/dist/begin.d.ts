/** Creates an initial state: a function such as `() => ({ balance: 0 })`, or a class whose constructor needs no arguments. */
export type StateFactory<S> = (() => S) | (new () => S);
/** Calls `owner.begin`, with `new` if it is a class. */
export declare function createState<S>(owner: {
    begin: StateFactory<S>;
}): S;
/**
 * Call it before a callback runs, and call its result afterwards. `awaited` means that other code has run in between, and
 * may have made the modification.
 */
export type Guard = () => (awaited: boolean) => void;
/**
 * Rejects modifications of the objects that the results of a factory share, as with `begin: () => initial`. With
 * `allowServices`, nested class instances only cause a warning.
 */
export declare function guardShared(create: () => unknown, allowServices: boolean): Guard;
/**
 * Warns if another decision has modified a class instance in a `begin` that is a value. That is not an error, because the
 * application may have reset the instance, or may continue from an earlier state on purpose.
 */
export declare function guardValue(begin: unknown): Guard;
