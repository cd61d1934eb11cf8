// Inspection and copying of object graphs, without calling getters.
/** Reports whether a value is an object or a function, which === compares by reference. */
export function isReference(value) {
    return isObject(value) || typeof value === "function";
}
export function isObject(value) {
    return typeof value === "object" && value !== null;
}
const builtIns = new WeakMap();
/**
 * Returns "Object", "Array", "Map", "Set" or "Date" if that is exactly the value's class, and otherwise "". It checks the
 * constructor's source instead of its identity, because Jest runs tests in a VM context with separate copies of these classes.
 */
function builtInOf(value) {
    const prototype = Object.getPrototypeOf(value) ?? Object.prototype;
    let name = builtIns.get(prototype);
    if (name === undefined) {
        const owner = Object.getOwnPropertyDescriptor(prototype, "constructor")?.value;
        const source = typeof owner === "function" ? Function.prototype.toString.call(owner) : "";
        name = /^function (Object|Array|Map|Set|Date)\(\)\s*\{\s*\[native code\]/.exec(source)?.[1] ?? "";
        builtIns.set(prototype, name);
    }
    return name;
}
/** Reports whether a value is a plain object, array, map, set or date. Other classes may have fields that cannot be copied. */
export function isPlain(value) {
    return isObject(value) && builtInOf(value) !== "";
}
export function haveSameClass(a, b) {
    return isPlain(a) ? builtInOf(a) === builtInOf(b) : Object.getPrototypeOf(a) === Object.getPrototypeOf(b);
}
export function contentsOf(value) {
    if (typeof value === "function")
        return { entries: [], properties: [] };
    const kind = builtInOf(value);
    const isCollection = value instanceof Map || value instanceof Set || ["Map", "Set"].includes(kind);
    const entries = isCollection ? [...value.entries()] : [];
    if (value instanceof Date || kind === "Date")
        entries.push(["time", value.getTime()]);
    return {
        entries,
        properties: Reflect.ownKeys(value).map((key) => [key, Object.getOwnPropertyDescriptor(value, key) ?? {}]),
    };
}
export function membersOf({ properties, entries }) {
    const members = [];
    for (const [key, { value }] of properties)
        members.push(key, value);
    for (const [key, value] of entries)
        members.push(key, value);
    return members;
}
export function differs(object, original) {
    const before = membersOf(original);
    const now = membersOf(contentsOf(object));
    return before.length !== now.length || before.some((member, i) => !Object.is(member, now[i]));
}
/** Returns the objects that can be reached from `root` through objects that satisfy `includes`. */
export function reachable(root, includes) {
    const found = new Map(includes(root) ? [[root, contentsOf(root)]] : []);
    for (const contents of found.values())
        for (const member of membersOf(contents))
            if (includes(member) && !found.has(member))
                found.set(member, contentsOf(member));
    return found;
}
/** Returns a function that reports whether an object in `root` has been modified since this call. It misses private fields. */
export function watch(root) {
    const snapshots = [...reachable(root, isObject)];
    return () => snapshots.some(([object, original]) => differs(object, original));
}
/** Returns `root` with copies of the plain objects in `parts`. All other objects keep their identity. */
export function withCopies(root, parts) {
    const copies = new Map();
    for (const part of parts.keys()) {
        const prototype = Object.getPrototypeOf(part);
        copies.set(part, prototype ? new prototype.constructor() : Object.create(null));
    }
    const replace = (member) => copies.get(member) ?? member;
    for (const [part, contents] of parts) {
        const copy = copies.get(part);
        fill(copy, contents, replace);
        if (!Object.isExtensible(part))
            Object.preventExtensions(copy);
    }
    return replace(root);
}
/** Resets a plain object to a snapshot. */
export function restore(target, original) {
    for (const key of Reflect.ownKeys(target))
        Reflect.deleteProperty(target, key);
    if (["Map", "Set"].includes(builtInOf(target)))
        target.clear();
    fill(target, original, (member) => member);
}
function fill(target, { properties, entries }, replace) {
    for (const [key, property] of properties) {
        const value = replace(property.value);
        const ordinary = property.writable && property.enumerable && property.configurable;
        // Assignment is faster, but would call an inherited setter such as __proto__.
        if (ordinary && !(key in target))
            target[key] = value;
        else
            Object.defineProperty(target, key, "value" in property ? { ...property, value } : property);
    }
    const kind = builtInOf(target);
    for (const [key, value] of entries) {
        if (kind === "Map")
            target.set(replace(key), replace(value));
        else if (kind === "Set")
            target.add(replace(value));
        else
            target.setTime(value);
    }
}
