import { contentsOf, differs, isObject, isPlain, reachable } from "./objects.js";
import { warnOnce } from "./options.js";
/** Calls `owner.begin`, with `new` if it is a class. */
export function createState(owner) {
    const { begin } = owner;
    const state = isClass(begin) ? new begin() : begin.call(owner);
    if (state instanceof Promise)
        throw new TypeError("begin must return the initial state, not a promise");
    return state;
}
function isClass(begin) {
    const prototype = Object.getOwnPropertyDescriptor(begin, "prototype");
    if (!prototype?.value || [Number, String, Boolean].includes(begin))
        return false;
    // A native class has a read-only `prototype`. A class compiled to ES5 can be recognized only by having methods.
    return !prototype.writable || Reflect.ownKeys(prototype.value).length > 1;
}
/** Objects of an initial state that a callback has modified. Later decisions must not start from them. */
const corrupted = new WeakSet();
const reused = "an object that every call of begin returns was modified: create that object inside begin, or keep it out of the state";
/**
 * Returns a check that throws if a callback modifies an object that `create` reuses between calls, as `begin: () => initial` does.
 * With `allowServices`, modifying a nested class instance only causes a warning.
 */
export function guardShared(create, allowServices) {
    const state = create();
    const inOther = reachable(create(), isObject);
    const shared = [...reachable(state, isObject).keys()].filter((object) => inOther.has(object));
    const isData = (value) => (value === state ? isObject(value) : isPlain(value));
    const strict = allowServices ? reachable(state, isData) : inOther;
    return () => {
        const modified = modifiedAmong(shared);
        return (awaited) => {
            for (const object of modified()) {
                if (!awaited && strict.has(object))
                    corrupted.add(object);
                else
                    warnOnce(reused);
            }
            if (shared.some((object) => corrupted.has(object)))
                throw new TypeError(reused);
        };
    };
}
/** For each object in a shared initial state, identifies the `decide` call that last modified it. */
const modifiers = new WeakMap();
/**
 * Returns a check that warns if another `decide` call has modified a class instance in the shared initial state `begin`. It does not
 * throw, because the application may have reset the instance, or may reuse the state on purpose.
 */
export function guardValue(begin) {
    const restored = reachable(begin, isPlain);
    const parts = [...reachable(begin, isObject).keys()].filter((part) => !restored.has(part));
    const guard = () => {
        if (parts.some((part) => (modifiers.get(part) ?? guard) !== guard))
            warnOnce("begin contains the changes of another decision: pass a class or a function instead of an instance");
        const modified = modifiedAmong(parts);
        return () => {
            for (const part of modified())
                modifiers.set(part, guard);
        };
    };
    return guard;
}
function modifiedAmong(objects) {
    const originals = objects.map((object) => [object, contentsOf(object)]);
    return () => originals.filter(([object, original]) => differs(object, original)).map(([object]) => object);
}
