// Snapshots of folded state, for the cache of an aggregate. A copy must behave exactly like the original, so a state for
// which that is doubtful gets no snapshot.
import { contentsOf, haveSameClass, isObject, isPlain, isReference, reachable, watch, withCopies } from "./objects.js";
import { warnOnce } from "./options.js";
/**
 * Returns a snapshot of `twin`, which was folded from the same events as `state` but independently. An object that occurs in
 * both was not created by the fold. It is a constant that the application may compare with ===, so copies share it.
 */
export function snapshotOfTwin(state, twin) {
    const inState = reachable(state, isReference);
    const parts = reachable(twin, (value) => isReference(value) && !inState.has(value));
    for (const [part, { properties }] of parts) {
        if (!isPlain(part))
            throw new TypeError("aggregate: the state contains a class instance or a function, so clone is required");
        // A getter may be a closure over the original's objects.
        if (properties.some(([, property]) => !("value" in property)))
            return uncached("it has a getter or a setter; pass clone, or compute the value in a function");
    }
    return { copy: () => withCopies(twin, parts) };
}
/** Returns a snapshot that uses the application's `clone`. */
export function snapshotByClone(state, clone) {
    const kept = clone(state);
    if (!isFaithful(state, kept))
        return uncached("clone lost a value, a getter or the class of an object; return an exact, deep copy");
    return { copy: () => clone(kept), isModified: watch(kept) };
}
function uncached(reason) {
    warnOnce(`aggregate: the state is not cached, because ${reason}`);
    return undefined;
}
/** Reports whether a copy has all values, accessors and classes of the original. */
function isFaithful(original, copy) {
    const pairs = [[original, copy]];
    const seen = new Set();
    for (const [a, b] of pairs) {
        if (Object.is(a, b) || (typeof a === "function" && typeof b === "function"))
            continue;
        if (!isObject(a) || !isObject(b) || !haveSameClass(a, b))
            return false;
        if (seen.has(a))
            continue;
        seen.add(a);
        const { properties, entries } = contentsOf(a);
        for (const [key, { value, get }] of properties) {
            const copied = Object.getOwnPropertyDescriptor(b, key);
            pairs.push(get ? [get, copied?.get] : [value, copied?.value]);
        }
        if (entries.length > 0)
            pairs.push([entries.flat(), contentsOf(b).entries.flat()]);
    }
    return true;
}
