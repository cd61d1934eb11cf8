// Protects an initial state that was passed as a value (`begin`) from callbacks that modify it. A callback receives the original objects,
// because applications compare them with ===. If it modifies some, the decision continues with copies of those, and the originals are
// restored.
import { contentsOf, differs, isPlain, membersOf, reachable, restore, withCopies } from "./objects.js";
/** The objects that callbacks are using. The map is global, because several clients can share an initial state. */
const loans = new WeakMap();
const overlap = "an async fold or decide modified begin while another decision was using it: make begin a function that returns a new state";
/** Runs a callback, and undoes its changes to the initial state `begin`. The result gets copies of the changed objects. */
export function preserving(begin, callback) {
    if (!isPlain(begin))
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
function borrow(begin) {
    const borrowed = [...reachable(begin, isPlain)].map(([owner, original]) => loans.get(owner) ?? { owner, original, users: 0, spoiled: false });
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
        restore(loan.owner, loan.original);
    }
    if (awaited && borrowed.some((loan) => loan.spoiled))
        throw new TypeError(overlap);
    return kept;
}
function isModified({ owner, original }) {
    return differs(owner, original);
}
/** Returns `root` with copies of the modified objects and of those that contain them. All others keep their identity. */
function detached(root, modified) {
    const parts = reachable(root, isPlain);
    const parents = new Map([...parts.keys()].map((part) => [part, []]));
    for (const [part, contents] of parts)
        for (const member of membersOf(contents))
            parents.get(member)?.push(part);
    const copied = new Set(modified.map(({ owner }) => owner));
    for (const part of copied)
        for (const parent of parents.get(part) ?? [])
            copied.add(parent);
    return withCopies(root, new Map([...copied].map((part) => [part, contentsOf(part)])));
}
