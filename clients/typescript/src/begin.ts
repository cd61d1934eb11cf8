import { differs, isObject, isPlain, reachable } from "./objects.js";

/** Creates an initial state: a function such as `() => ({ balance: 0 })`, or a class whose constructor needs no arguments. */
export type StateFactory<S> = (() => S) | (new () => S);

/** Calls `owner.begin`, with `new` if it is a class. */
export function createState<S>(owner: { begin: StateFactory<S> }): S {
  const { begin } = owner;
  const state = isClass(begin) ? new begin() : begin.call(owner);
  if (state instanceof Promise) throw new TypeError("begin must return the initial state, not a promise");
  return state;
}

function isClass<S>(begin: StateFactory<S>): begin is new () => S {
  const prototype = Object.getOwnPropertyDescriptor(begin, "prototype");
  if (!prototype?.value || ([Number, String, Boolean] as unknown[]).includes(begin)) return false;
  // A class that was compiled to ES5 differs from a function only by its methods.
  return !prototype.writable || Reflect.ownKeys(prototype.value).length > 1;
}

/** Objects that a factory reuses and a fold has modified. Later decisions must not start from them either. */
const corrupted = new WeakSet<object>();

/**
 * Takes two results of a factory, and returns a function that throws if an object that they share has been modified, as happens
 * with `begin: () => initial`. Nested class instances are ignored, because they may be services.
 */
export function guardShared(state: unknown, other: unknown): () => void {
  const includes = (value: unknown): value is object =>
    value === state || value === other ? isObject(value) : isPlain(value);
  const inOther = reachable(other, includes);
  const shared = [...reachable(state, includes)].filter(([object]) => inOther.has(object));
  return () => {
    for (const [object, original] of shared) if (differs(object, original)) corrupted.add(object);
    if (shared.some(([object]) => corrupted.has(object)))
      throw new TypeError("fold modified an object that every call of begin returns: create that object inside begin");
  };
}
