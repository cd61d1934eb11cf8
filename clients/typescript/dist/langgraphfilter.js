// The filters of `CairnStore.search`.
import { isDeepStrictEqual } from "node:util";
/** Reports whether a value matches a filter. A filter object contains operators such as `$gt`, or fields to match. */
export function matches(value, filter) {
    if (!isObject(filter))
        return isEqual(value, filter);
    return Object.entries(filter).every(([name, wanted]) => name.startsWith("$") ? holds(value, name, wanted) : isObject(value) && matches(memberOf(value, name), wanted));
}
/** Returns a field, or null. A name such as `address.city` is a path, unless a field has exactly that name. */
function memberOf(value, name) {
    if (!isObject(value))
        return null;
    if (Object.hasOwn(value, name))
        return value[name];
    const dot = name.indexOf(".");
    return dot < 0 ? null : memberOf(memberOf(value, name.slice(0, dot)), name.slice(dot + 1));
}
function holds(value, operator, wanted) {
    switch (operator) {
        case "$eq":
            return isEqual(value, wanted);
        case "$ne":
            return !isEqual(value, wanted);
        case "$in":
            return Array.isArray(wanted) && wanted.some((one) => isEqual(value, one));
        case "$nin":
            return !holds(value, "$in", wanted);
        case "$gt":
            return compare(value, wanted) > 0;
        case "$gte":
            return compare(value, wanted) >= 0;
        case "$lt":
            return compare(value, wanted) < 0;
        case "$lte":
            return compare(value, wanted) <= 0;
        default:
            throw new TypeError(`unsupported filter operator ${operator}: use $eq, $ne, $in, $nin, $gt, $gte, $lt or $lte`);
    }
}
function isEqual(value, wanted) {
    return value === (asJson(wanted) ?? null) || isDeepStrictEqual(value, wanted);
}
/**
 * Compares numbers and numeric strings by value, and other strings by their bytes. Returns NaN for incomparable values.
 */
function compare(value, wanted) {
    const bound = asJson(wanted);
    const [a, b] = [numberOf(value), numberOf(bound)];
    if (a !== undefined && b !== undefined)
        return a === b ? 0 : a - b;
    const areTexts = typeof value === "string" && typeof bound === "string";
    return areTexts ? Buffer.compare(Buffer.from(value), Buffer.from(bound)) : Number.NaN;
}
function numberOf(value) {
    const isNumeric = typeof value === "string"
        ? /^\s*[-+]?(\d+\.?\d*|\.\d+)(e[-+]?\d+)?\s*$/i.test(value)
        : ["number", "bigint", "boolean"].includes(typeof value);
    return isNumeric ? Number(value) : undefined;
}
/** Dates are stored as strings. */
function asJson(value) {
    return value instanceof Date ? value.toJSON() : value;
}
function isObject(value) {
    return typeof value === "object" && value !== null && !Array.isArray(value) && !(value instanceof Date);
}
