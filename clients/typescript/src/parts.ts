import type { Append } from "./erasures.js";
import type { NewEvent, Recorded } from "./events.js";
import type { AppendOptions } from "./index.js";
import { newId } from "./uuid.js";

/** The event type for one part of an oversized value. The parts precede the event that refers to them. */
export const part = "PartSaved";

/** A reference to a value that is stored in parts. */
export interface Parts {
  readonly id: string;
  readonly count: number;
}

/** The maximum size of a value in one event, which leaves a margin below the limit of 1 MiB. */
export const largest = 1_000_000;
/** The maximum JSON nesting depth of a value, which leaves a margin below the nodes' limit of 128. */
const deepest = 100;

/** Reports whether nodes accept this JSON as event data. They reject unpaired surrogates. */
export function fits(json: string): boolean {
  if (new TextEncoder().encode(json).length > largest || /\\ud[89a-f]/i.test(json)) return false;
  let depth = 0;
  for (const [token] of json.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{}]/g)) {
    if (token === "[" || token === "{") depth++;
    else if (token === "]" || token === "}") depth--;
    if (depth > deepest) return false;
  }
  return true;
}

/** Appends an oversized value as several events, with `like` as their template. It is idempotent if `id` is given. */
export async function appendParts(
  append: Append,
  stream: string,
  bytes: Uint8Array,
  like: Omit<NewEvent, "type" | "id"> = {},
  { id = newId(), ...options }: AppendOptions & { id?: string } = {},
): Promise<Parts> {
  const count = Math.ceil(bytes.length / largest);
  for (let i = 0; i < count; i++) {
    const data_base64 = Buffer.from(bytes.subarray(i * largest, (i + 1) * largest)).toString("base64");
    const content = { content_type: "application/octet-stream", data_base64, meta: { ...like.meta, of: id } };
    await append(stream, { ...like, id: `${id}-${i}`, type: part, ...content }, options);
  }
  return { id, count };
}

/** Reassembles a value from events in log order. Returns undefined if parts are missing. */
export function joined({ id, count }: Parts, events: readonly Recorded[]): Uint8Array | undefined {
  const pieces = events.filter(({ type, meta }) => type === part && meta?.["of"] === id);
  if (pieces.length < count) return undefined;
  return Buffer.concat(pieces.map(({ data_base64 = "" }) => Buffer.from(data_base64, "base64")));
}
