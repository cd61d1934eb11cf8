import { InvalidRequest } from "./errors.js";
/** Returns the error for arguments that no node would accept. */
export function invalid(detail) {
    return new InvalidRequest({ type: "urn:cairn:error:invalid-request", title: "Invalid request", status: 400, detail });
}
/**
 * Throws if a name in a path is empty, `.` or `..`. Servers, proxies and browsers take such a path
 * for another one, such as that of all events.
 */
export function checkNames(path) {
    const parts = path.replace(/\?.*/s, "").split("/").slice(1);
    const wrong = parts.findIndex((part) => ["", ".", ".."].includes(part));
    if (wrong >= 0)
        throw invalid(`a name in ${parts[wrong - 1] ?? path} can't be ${JSON.stringify(parts[wrong])}: is a variable empty?`);
}
/**
 * Returns a value for the header of a request, such as a key of the program. A header has bytes, one for each
 * character, so other characters are written as their UTF-8 bytes.
 */
export function checkedHeader(name, value) {
    if (/[^\P{Cc}\t]/u.test(value))
        throw invalid(`${name} must not contain a newline or another control character`);
    return /\P{ASCII}/u.test(value) ? String.fromCharCode(...new TextEncoder().encode(value)) : value;
}
