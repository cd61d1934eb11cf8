import type * as api from "./api.js";
import type { Cluster } from "./cluster.js";
import type { NewEvent } from "./events.js";
import { currentTrace } from "./trace.js";

/** Random hexadecimal digits. They are made many at a time, which takes a tenth of the time. */
let digits = "";

/** Returns a new UUIDv7, which begins with the time. */
export function newId(): string {
  if (digits.length < 19) {
    const bytes = crypto.getRandomValues(new Uint8Array(2_000));
    digits = Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
  }
  const random = digits.slice(0, 19);
  digits = digits.slice(19);
  const time = Date.now().toString(16).padStart(12, "0");
  const variant = "89ab"[Number.parseInt(random.slice(0, 1), 16) % 4];
  return `${time.slice(0, 8)}-${time.slice(8)}-7${random.slice(1, 4)}-${variant}${random.slice(4, 7)}-${random.slice(7)}`;
}

/**
 * Returns an id for an event that a program appends in reaction to another one. `name` names the
 * reaction, and `n` numbers its events from 0.
 *
 * The same arguments always give the same id, in all languages. So a program that does not know
 * whether it has reacted can react again, in the same stream: the event is stored once.
 */
export async function reactionId(event: { stream: string; id: string }, name: string, n = 0): Promise<string> {
  const texts = [event.stream, event.id, name].map((text) => new TextEncoder().encode(text));
  const bytes = new Uint8Array(texts.reduce((sum, text) => sum + 8 + text.length, 8));
  const view = new DataView(bytes.buffer);
  let at = 0;
  for (const text of texts) {
    view.setBigUint64(at, BigInt(text.length));
    bytes.set(text, at + 8);
    at += 8 + text.length;
  }
  view.setBigUint64(at, BigInt(n));
  const sum = new Uint8Array(await crypto.subtle.digest("SHA-256", bytes));
  return btoa(String.fromCharCode(...sum))
    .replaceAll("+", "-")
    .replaceAll("/", "_")
    .replace("=", "");
}

/**
 * Completes events: each gets an id, if it has none and `ids` is true, a stream, the schema that the
 * program was written for, and the trace that the program is in.
 */
export function complete(
  { settings: { schemas }, nodes }: Cluster,
  events: readonly NewEvent[],
  stream: string | undefined,
  ids: boolean,
): api.NewStreamEvent[] {
  const trace = nodes.clusterVersion >= traceVersion ? currentTrace() : {};
  return events.map((event) => {
    const to = event.stream ?? stream;
    if (to === undefined) throw new TypeError(`the event ${event.type} has no stream`);
    const id = event.id ?? (ids ? newId() : undefined);
    const schema = event.schema ?? schemas[event.type];
    return {
      ...(event.traceparent === undefined && trace),
      ...event,
      stream: to,
      ...(id !== undefined && { id }),
      ...(schema !== undefined && { schema }),
    };
  });
}

/** Nodes accept traces of events from this cluster version on. */
const traceVersion = 4;
