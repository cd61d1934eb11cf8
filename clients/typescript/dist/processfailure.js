// Nodes store the failure of a step as text, so the names of its classes follow the message:
//
// the card is blocked [class CardDeclined, PaymentFailure]
//
// A plain Failure has only its message. The Python client prefixes each name with its module and a dot.
import { textOf } from "./settling.js";
/** The class names of each restored failure, most specific first. */
const classes = new WeakMap();
/**
 * A permanent error of a step or a process, such as a blocked card. It is stored instead of being retried, and the
 * process can catch it.
 *
 * `instanceof` works for subclasses, also in replays. Classes are stored by name, so do not minify their names. The
 * message is stored, but other fields are not.
 */
export class Failure extends Error {
    // JavaScript cannot look up a class by name, so a restored failure gets its prototype in the first `instanceof`
    // check.
    static [Symbol.hasInstance](value) {
        // biome-ignore lint/complexity/noThisInStatic: it is the subclass
        return hasClass(value, this);
    }
}
function hasClass(value, { name, prototype }) {
    const derives = (from, one) => Object.prototype.isPrototypeOf.call(from, one);
    if (derives(prototype, value))
        return true;
    if (!classes.get(value)?.includes(name))
        return false;
    if (derives(Object.getPrototypeOf(value), prototype))
        Object.setPrototypeOf(value, prototype); // restores methods
    return true;
}
/** The classes for which a warning about lost fields was logged. */
const warned = new Set();
/** Returns the text that is stored for the failure of a step. */
export function stored(failure) {
    const names = classes.get(failure) ?? namesOf(failure);
    if (names.length === 0)
        return textOf(failure);
    const suffix = `[class ${names.join(", ")}]`;
    const fields = Object.keys(failure).filter((field) => field !== "name" && field !== "message");
    if (fields.length > 0 && !warned.has(suffix)) {
        warned.add(suffix);
        console.warn(`cairn: a step threw ${names[0]}. Only its class and message are stored, not ${fields.join(", ")}`);
    }
    return `${textOf(failure)} ${suffix}`;
}
function namesOf(failure) {
    const names = [];
    for (let of = Object.getPrototypeOf(failure); of && of !== Failure.prototype; of = Object.getPrototypeOf(of))
        if (/^[^\s,[\]]+$/.test(of.constructor.name))
            names.push(of.constructor.name);
    return names;
}
/** Reverses {@link stored}. */
export function restored(text) {
    const [, message = text, list] = /^(.*) \[class ([^\s,[\]]+(?:, [^\s,[\]]+)*)\]$/s.exec(text) ?? [];
    const failure = new Failure(message);
    const names = list?.split(", ").map((name) => name.slice(name.lastIndexOf(".") + 1)) ?? [];
    if (names[0]) {
        classes.set(failure, names);
        failure.name = names[0];
    }
    return failure;
}
