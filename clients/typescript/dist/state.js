// Isolates the initial state of a decision from the callbacks that modify it. A callback receives the original objects,
// because applications compare them with ===. If it modifies some, the decision continues with copies of those, and the
// originals are restored.
/** Process-wide, because clients can share an initial state. */
const loans = new WeakMap();
/** Class instances are not tracked, because their private fields can be neither copied nor restored. */
const tracked = new Set([null, ...[Object, Array, Map, Set, Date].map((kind) => kind.prototype)]);
const overlap = "an async fold or decide modified begin while another decision was using it: pass a new begin to each decision";
/** Runs a callback and undoes its modifications of `begin`, but keeps them in the result. */
export function preserving(begin, callback) {
    if (!isTracked(begin))
        return callback();
    const borrowed = borrow(begin);
    const fail = (error, awaited) => {
        release(borrowed, undefined, awaited);
        throw error;
    };
    let result;
    try {
        result = callback();
    }
    catch (error) {
        return fail(error, false);
    }
    if (!(result instanceof Promise))
        return release(borrowed, result, false);
    return result.then((value) => release(borrowed, value, true), (error) => fail(error, true));
}
/**
 * Returns a function that reports whether an object in `root` has been modified since this call. It also inspects class
 * instances, except for their private fields.
 */
export function watch(root) {
    const snapshots = [...reachable(root, isObject)];
    return () => snapshots.some(([owner, original]) => isModified({ owner, original }));
}
/** Reports whether a value contains no class instances, other than arrays, maps, sets and dates. */
export function isPlain(root) {
    return [...reachable(root, isObject).keys()].every(isTracked);
}
function borrow(begin) {
    const borrowed = [...reachable(begin)].map(([owner, original]) => loans.get(owner) ?? { owner, original, users: 0, spoiled: false });
    if (borrowed.some((loan) => loan.users > 0 && isModified(loan)))
        throw new TypeError(overlap);
    for (const loan of borrowed) {
        loan.users++;
        loans.set(loan.owner, loan);
    }
    return borrowed;
}
function release(borrowed, result, awaited) {
    for (const loan of borrowed)
        if (--loan.users === 0)
            loans.delete(loan.owner);
    const modified = borrowed.filter(isModified);
    const kept = modified.length > 0 ? detached(result, modified) : result;
    for (const loan of modified) {
        loan.spoiled ||= awaited && loan.users > 0;
        fill(loan.owner, loan.original, (member) => member);
    }
    if (awaited && borrowed.some((loan) => loan.spoiled))
        throw new TypeError(overlap);
    return kept;
}
function isObject(value) {
    return typeof value === "object" && value !== null;
}
function isTracked(value) {
    return isObject(value) && tracked.has(Object.getPrototypeOf(value));
}
function contentsOf(value) {
    const entries = value instanceof Map || value instanceof Set ? [...value.entries()] : [];
    if (value instanceof Date)
        entries.push(["time", value.getTime()]);
    return {
        entries,
        properties: Reflect.ownKeys(value).map((key) => [key, Object.getOwnPropertyDescriptor(value, key) ?? {}]),
    };
}
function membersOf({ properties, entries }) {
    const members = [];
    for (const [key, { value }] of properties)
        members.push(key, value);
    for (const [key, value] of entries)
        members.push(key, value);
    return members;
}
function isModified({ owner, original }) {
    const before = membersOf(original);
    const now = membersOf(contentsOf(owner));
    return before.length !== now.length || before.some((member, i) => !Object.is(member, now[i]));
}
function reachable(root, includes = isTracked) {
    const found = new Map(includes(root) ? [[root, contentsOf(root)]] : []);
    for (const contents of found.values())
        for (const member of membersOf(contents))
            if (includes(member) && !found.has(member))
                found.set(member, contentsOf(member));
    return found;
}
/** Returns `root` with copies of the modified objects and of those that contain them. All others keep their identity. */
function detached(root, modified) {
    const parts = reachable(root);
    const parents = new Map([...parts.keys()].map((part) => [part, []]));
    for (const [part, contents] of parts)
        for (const member of membersOf(contents))
            parents.get(member)?.push(part);
    const copies = new Map(modified.map(({ owner }) => [owner, emptyLike(owner)]));
    for (const part of copies.keys())
        for (const parent of parents.get(part) ?? [])
            copies.set(parent, emptyLike(parent));
    const replace = (member) => copies.get(member) ?? member;
    for (const [part, copy] of copies)
        fill(copy, contentsOf(part), replace);
    return replace(root);
}
function emptyLike(value) {
    const prototype = Object.getPrototypeOf(value);
    return prototype ? new prototype.constructor() : Object.create(null);
}
/** Overwrites the contents of `target`, passing each member through `replace`. Accessors remain accessors. */
function fill(target, { properties, entries }, replace) {
    for (const key of Reflect.ownKeys(target))
        Reflect.deleteProperty(target, key);
    for (const [key, property] of properties)
        Object.defineProperty(target, key, "value" in property ? { ...property, value: replace(property.value) } : property);
    if (target instanceof Map || target instanceof Set)
        target.clear();
    for (const [key, value] of entries) {
        if (target instanceof Map)
            target.set(replace(key), replace(value));
        else if (target instanceof Set)
            target.add(replace(value));
        else
            target.setTime(value);
    }
}
