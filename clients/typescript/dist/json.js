// JSON with exact integers: those beyond 2^53 are parsed as BigInt, and BigInt is encoded as a number.
/** The prefix of strings that temporarily represent a BigInt. It is random, so that it cannot collide with data. */
const mark = `${Array.from(crypto.getRandomValues(new Uint32Array(3)), String).join("-")}:`;
const texts = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;
/** Matches every integer that may be unsafe, but rarely digits inside a string such as an ID. */
const longNumber = /(?:^|[:,[])\s*-?\d{16}/;
const marked = new RegExp(`"${mark}(-?\\d+)"`, "g");
/** Reports whether the text has 16 consecutive digits. It skips ahead after each non-digit, so it beats a regular expression. */
function hasSixteenDigits(text) {
    for (let end = 15, at = end; end < text.length;) {
        const code = text.charCodeAt(at);
        if (code < 0x30 || code > 0x39) {
            end = at + 16;
            at = end;
        }
        else if (end - at-- === 15)
            return true;
    }
    return false;
}
export function parse(text) {
    if (!hasSixteenDigits(text) || !longNumber.test(text))
        return JSON.parse(text);
    const safe = text.replace(texts, (token) => token[0] === '"' || !/^-?\d+$/.test(token) || Number.isSafeInteger(Number(token)) ? token : `"${mark}${token}"`);
    return JSON.parse(safe, (_, value) => typeof value === "string" && value.startsWith(mark) ? BigInt(value.slice(mark.length)) : value);
}
/** Encodes JSON on one line. It throws for NaN and infinities instead of writing null. */
export function stringify(value) {
    return encode(value, false);
}
/** Like `stringify`, but it also throws for a Set or a Map whose entries would be lost. */
export function stringifyEvents(value) {
    return encode(value, true);
}
function encode(value, keepsEntries) {
    let found = false;
    const text = JSON.stringify(value, function (name, replaced) {
        const original = this[name]; // the application may have defined BigInt.prototype.toJSON
        if (typeof original === "bigint") {
            found = true;
            return `${mark}${original}`;
        }
        if (typeof replaced === "number" && !Number.isFinite(replaced))
            throw new TypeError(`${name}: JSON cannot represent ${replaced}`);
        if (keepsEntries && replaced?.size > 0 && ["Set", "Map"].includes(replaced[Symbol.toStringTag]))
            throw new TypeError(`${name}: JSON cannot represent a Set or a Map; use [...set] or Object.fromEntries(map)`);
        return replaced;
    });
    return found ? text.replace(marked, "$1") : text;
}
/** Returns a deep copy of a result of `parse`. */
export function copyJson(value) {
    if (typeof value !== "object" || value === null)
        return value;
    if (Array.isArray(value))
        return value.map(copyJson);
    const copy = { ...value };
    for (const key in copy)
        if (typeof copy[key] === "object")
            copy[key] = copyJson(copy[key]);
    return copy;
}
