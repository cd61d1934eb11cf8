import { joined } from "./parts.js";
export function itemOf(data, pieces) {
    const text = "item" in data
        ? JSON.stringify(data.item, (_, value) => (typeof value === "bigint" ? Number(value) : value))
        : new TextDecoder().decode(joined(data.parts, pieces));
    return JSON.parse(text, (_, value) => typeof value?.$bytes === "string" ? new Uint8Array(Buffer.from(value.$bytes, "base64")) : value);
}
/** Encodes an item as JSON, with binary content in base64. */
export function textOf(item) {
    return JSON.stringify(item, withBytes);
}
function withBytes(name, value) {
    const original = this[name]; // `value` is the result of Buffer's toJSON
    return original instanceof Uint8Array ? { $bytes: Buffer.from(original).toString("base64") } : value;
}
/** Encodes a value as JSON with sorted keys. */
export function canonical(value) {
    return JSON.stringify(JSON.parse(textOf(value)), (_, one) => typeof one === "object" && one !== null && !Array.isArray(one)
        ? Object.fromEntries(Object.entries(one).sort(([a], [b]) => (a < b ? -1 : 1)))
        : one);
}
/** Returns the call ID if the item is a tool result. */
export function resultOf(item) {
    return item && "callId" in item && /_(result|output)$/.test(item.type ?? "") ? (item.callId ?? undefined) : undefined;
}
/** Returns the IDs of calls whose result is among the items but whose call is not, because it waited for approval. */
export function approved(items) {
    return items.flatMap((item, i) => {
        const call = resultOf(item);
        return call === undefined || items.slice(0, i).some((one) => isOf(one, call)) ? [] : [call];
    });
}
/** Reports whether a call has a result. Some models reuse IDs, so only the last call with the ID is checked. */
export function hasResult(items, call) {
    return resultOf(items.findLast((item) => isOf(item, call))) !== undefined;
}
function isOf(item, call) {
    return "callId" in item && item.callId === call;
}
