import { InvalidRequest } from "./errors.js";

/** Returns the error for arguments that no node would accept. */
export function invalid(detail: string): InvalidRequest {
  return new InvalidRequest({ type: "urn:cairn:error:invalid-request", title: "Invalid request", status: 400, detail });
}

/**
 * Throws if a path segment is empty, `.` or `..`. Servers, proxies and browsers would normalize such a path to a
 * different resource, such as all events.
 */
export function checkNames(path: string): void {
  const parts = path.replace(/\?.*/s, "").split("/").slice(1);
  const wrong = parts.findIndex((part) => ["", ".", ".."].includes(part));
  if (wrong >= 0)
    throw invalid(
      `a name in ${parts[wrong - 1] ?? path} can't be ${JSON.stringify(parts[wrong])}: is a variable empty?`,
    );
}

/** Validates a header value, and encodes it as UTF-8, because HTTP libraries send one byte per character. */
export function checkedHeader(name: string, value: string): string {
  if (/[^\P{Cc}\t]/u.test(value)) throw invalid(`${name} must not contain a newline or another control character`);
  return /\P{ASCII}/u.test(value) ? String.fromCharCode(...new TextEncoder().encode(value)) : value;
}
