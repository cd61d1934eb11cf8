// Validation of untrusted input. Each function returns a valid value or throws a Refusal.
import type { IncomingMessage } from "node:http";
import { json } from "node:stream/consumers";
import { Refusal } from "./refusal.js";

const maxBodyBytes = 4096;

export async function readBody(request: IncomingMessage): Promise<Record<string, unknown>> {
  const length = request.headers["content-length"];
  if (length === undefined) throw new Refusal(411, "send a JSON body with a Content-Length header");
  if (Number(length) > maxBodyBytes) throw new Refusal(413, `the body must not exceed ${maxBodyBytes} bytes`);
  const body = await json(request).catch((error: Error) => {
    throw new Refusal(400, `the body is not valid JSON: ${error.message}`);
  });
  if (typeof body !== "object" || body === null) throw new Refusal(400, "the body must be a JSON object");
  return { ...body };
}

export function parseId(value: unknown, field: string): string {
  if (typeof value === "string" && /^[a-zA-Z0-9-]{1,64}$/.test(value)) return value;
  throw new Refusal(400, `${field} must be a string of 1 to 64 letters, digits or hyphens`);
}

export function parseName(value: unknown): string {
  if (typeof value === "string" && value.trim() !== "") return value;
  throw new Refusal(400, "name must be a non-empty string");
}

/** Accepts only one spelling of each slot, because two spellings would be two tags and allow a double booking. */
export function parseSlot(value: unknown): string {
  const time = new Date(typeof value === "string" ? value : Number.NaN);
  if (!Number.isNaN(time.getTime())) {
    const slot = `${time.toISOString().slice(0, 13)}:00Z`;
    if (slot === value) return slot;
  }
  throw new Refusal(400, "slot must be a full hour in UTC, such as 2035-03-05T09:00Z");
}
