// Failures of steps, and how they keep their class. Nodes store a text, so the names of the classes follow the message:
//
//     the card is blocked [class CardDeclined, PaymentFailure]
//
// A plain Failure has only its message. Python's client puts the module before each name, with a dot.
import { textOf } from "./settling.js";
/** The names of the classes of each failure that was read from its event, its own class first. */
const classes = new WeakMap();
/**
 * Thrown by a step of a process, or by its function: no other attempt would change it, for example because a card is
 * blocked. It is stored, and the process goes on with it.
 *
 * If a step throws a subclass, `instanceof` holds for what the function gets. The class is known by its name, so keep
 * names when you bundle the program. The message is stored, and other fields are not.
 */
export class Failure extends Error {
    // A program has no list of its classes, so a stored failure meets its class only when the function asks for it.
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
        Object.setPrototypeOf(value, prototype); // for its methods
    return true;
}
/** The classes whose fields a warning has named. */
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
/** Returns the failure that a stored text stands for. */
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
