// Run-time validation of option objects. The compiler does not check JavaScript callers or objects in variables, and an
// ignored option can remove a condition, a filter or the bound of a deletion.
/** Names that other event store clients use, in normalized form, and the corresponding options. */
const aliases = new Map([
    ["expectedversion", "version"],
    ["expectedrevision", "version"],
    ["expectedstreamversion", "version"],
    ["beforeversion", "before"],
    ["fromversion", "from"],
    ["fromposition", "after"],
    ["idempotencykey", "key"],
    ["maxcount", "limit"],
    ["prefix", "streamPrefix"],
    ["url", "nodes"],
    ["initialstate", "begin"],
    ["evolve", "fold"],
]);
const normalized = (name) => name.toLowerCase().replace(/_|s$/g, "");
/** Throws a TypeError unless `options` is an object that sets only known options. */
export function checkOptions(method, options, known) {
    const [name] = unknownNames(method, options, known);
    if (name !== undefined)
        throw new TypeError(describe(method, name, known));
}
const warned = new Set();
/**
 * Validates an object in which applications may also keep members of their own, such as a configuration or a decider.
 * It throws a TypeError for a misspelling of an option that is not set, and warns once about any other unknown member.
 */
export function checkSettings(method, settings, known) {
    for (const name of unknownNames(method, settings, known)) {
        const message = describe(method, name, known);
        const intended = suggestion(name, known);
        if (intended !== undefined && !(intended in settings))
            throw new TypeError(message);
        if (!warned.has(message))
            console.warn(`cairn: ${message}`);
        warned.add(message);
    }
}
function unknownNames(method, options, known) {
    // The tag also identifies arrays, dates, promises and abort signals, none of which has option names as keys.
    const kind = Object.prototype.toString.call(options).slice("[object ".length, -1);
    if (kind !== "Object" && kind !== "Module")
        throw new TypeError(`${method}: options must be an object, got ${kind}`);
    const values = options;
    return Object.keys(values).filter((name) => !known.includes(name) && values[name] !== undefined);
}
function suggestion(name, known) {
    const given = normalized(name);
    return known.find((option) => normalized(option) === given || option === aliases.get(given));
}
function describe(method, name, known) {
    const intended = suggestion(name, known);
    const advice = intended ? `did you mean "${intended}"?` : `the options are ${known.join(", ")}`;
    return `${method}: unknown option "${name}"; ${advice}`;
}
