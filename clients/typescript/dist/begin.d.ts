/** Creates an initial state: a function such as `() => ({ balance: 0 })`, or a class whose constructor needs no arguments. */
export type StateFactory<S> = (() => S) | (new () => S);
/** Calls `owner.begin`, with `new` if it is a class. */
export declare function createState<S>(owner: {
    begin: StateFactory<S>;
}): S;
/**
 * Detects whether a callback modifies a shared initial state. Call it before the callback, and call its result afterwards. `awaited`
 * means that other code has run in between, and may have made the modification.
 */
export type Guard = () => (awaited: boolean) => void;
/**
 * Returns a check that throws if a callback modifies an object that `create` reuses between calls, as `begin: () => initial` does.
 * With `allowServices`, modifying a nested class instance only causes a warning.
 */
export declare function guardShared(create: () => unknown, allowServices: boolean): Guard;
/**
 * Returns a check that warns if another `decide` call has modified a class instance in the shared initial state `begin`. It does not
 * throw, because the application may have reset the instance, or may reuse the state on purpose.
 */
export declare function guardValue(begin: unknown): Guard;
