import { InvalidRequest } from "./errors.js";
/** Returns the error for arguments that no node would accept. */
export declare function invalid(detail: string): InvalidRequest;
/**
 * Throws if a path segment is empty, `.` or `..`. Servers, proxies and browsers would normalize such a path to a
 * different resource, such as all events.
 */
export declare function checkNames(path: string): void;
/** Validates a header value, and encodes it as UTF-8, because HTTP libraries send one byte per character. */
export declare function checkedHeader(name: string, value: string): string;
