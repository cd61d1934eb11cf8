/** Creates an initial state: a function such as `() => ({ balance: 0 })`, or a class whose constructor needs no arguments. */
export type StateFactory<S> = (() => S) | (new () => S);
/** Calls `owner.begin`, with `new` if it is a class. */
export declare function createState<S>(owner: {
    begin: StateFactory<S>;
}): S;
/**
 * Takes two results of a factory, and returns a function that throws if an object that they share has been modified, as happens
 * with `begin: () => initial`. Nested class instances are ignored, because they may be services.
 */
export declare function guardShared(state: unknown, other: unknown): () => void;
