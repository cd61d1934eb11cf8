// Snapshots of folded state, for the cache of an aggregate. A copy must behave exactly like the original, so a state for
// which that is doubtful gets no snapshot.
import { contentsOf, haveSameClass, isObject, isPlain, isReference, reachable, withCopies } from "./objects.js";
import { warnOnce } from "./options.js";
/**
 * Returns a cacheable snapshot of `twin`, a second state computed independently from the same events as `state`. An object that occurs
 * in both must be an application constant, which may be compared with ===, so copies share it. If `clone` does not make a faithful
 * copy, a state of plain data is copied without it.
 */
export function snapshotOfTwin(state, twin, clone) {
    const flaw = clone && flawOf(state, twin, clone(twin));
    if (clone && !flaw)
        return { copy: () => clone(twin) };
    const inState = reachable(state, isReference);
    const parts = reachable(twin, (value) => isReference(value) && !inState.has(value));
    for (const [part, { properties }] of parts) {
        if (flaw && !isPlain(part))
            return uncached(flaw);
        if (!isPlain(part))
            throw new TypeError("aggregate: the state contains a class instance or a function, so clone is required");
        // A getter cannot be copied safely, because it may be a closure that still reads the original's objects.
        if (properties.some(([, property]) => !("value" in property)))
            return uncached(flaw ?? "it has a getter or a setter; pass clone, or compute the value in a function");
    }
    return { copy: () => withCopies(twin, parts) };
}
function uncached(reason) {
    warnOnce(`aggregate: the state is not cached, because ${reason}`);
    return undefined;
}
const inexact = "clone lost a value, a getter or the class of an object; return an exact, deep copy";
/** Checks the result of the application's `clone` against its input `twin`. Returns what is wrong and how to fix it, if anything. */
function flawOf(state, twin, copied) {
    const pending = [[state, twin, copied]];
    const copies = new Map();
    for (const [other, original, copy] of pending) {
        if (!isReference(original)) {
            if (!Object.is(original, copy))
                return inexact;
        }
        else if (original === other) {
            if (copy !== original)
                return "clone copied a constant, which breaks ===; keep constants as they are";
        }
        else if (copies.has(original)) {
            if (copies.get(original) !== copy)
                return "clone made two copies of one object; copy each object once";
        }
        else {
            copies.set(original, copy);
            if (!isReference(copy) || !isReference(other) || !haveSameClass(original, copy))
                return inexact;
            if (copy === original && !(isObject(copy) && Object.isFrozen(copy)))
                return "clone shares an object or a function with the original; create it anew, or freeze an immutable object";
            const getters = privateGetters(Object.getPrototypeOf(original));
            if (!getters)
                return "clone may lose #private fields; give their class a clone method, and call it";
            const all = [other, original, copy];
            const { properties, entries } = contentsOf(original);
            for (const [key, { get }] of properties)
                pending.push(all.map((object) => Object.getOwnPropertyDescriptor(object, key)?.[get ? "get" : "value"]));
            for (const key of getters)
                pending.push(all.map((object) => readPrivate(object, key)));
            if (entries.length > 0)
                pending.push(all.map((object) => contentsOf(object).entries.flat()));
        }
    }
    return undefined;
}
function readPrivate(object, getter) {
    try {
        return Reflect.get(object, getter);
    }
    catch {
        return Symbol(); // the copy lacks the #private field, so return a value that fails every comparison
    }
}
const gettersByPrototype = new WeakMap();
/**
 * Returns a class's getters that only return a #private field, through which a copy can be compared with its original. Returns
 * undefined if a private field has no such getter and the class has no `clone` or `copy` method. It parses the class's source, because
 * reflection does not reveal private fields.
 */
function privateGetters(prototype) {
    if (!prototype)
        return [];
    if (gettersByPrototype.has(prototype))
        return gettersByPrototype.get(prototype);
    const owner = Object.getOwnPropertyDescriptor(prototype, "constructor")?.value;
    const source = typeof owner === "function" ? Function.prototype.toString.call(owner) : "";
    const exposed = [...source.matchAll(/\bget (\w+)\(\)\s*\{\s*return (this\.#\w+);?\s*\}/g)];
    const hidden = source.match(/this\.#\w+(?![\w(])/g)?.some((field) => !exposed.some((match) => match[2] === field));
    const trusted = !hidden || "clone" in prototype || "copy" in prototype;
    const inherited = trusted ? privateGetters(Object.getPrototypeOf(prototype)) : undefined;
    const getters = inherited?.concat(exposed.map(([, name = ""]) => name));
    gettersByPrototype.set(prototype, getters);
    return getters;
}
