import type * as api from "./api.js";
import type { Cluster } from "./cluster.js";
import type { NewEvent } from "./events.js";
import { currentTrace } from "./trace.js";
import { newId } from "./uuid.js";

/**
 * Returns a deterministic ID for an event that is appended in reaction to `event`. `name` identifies the reaction, and
 * `n` numbers its events from 0.
 *
 * All clients derive the same ID from the same arguments, so repeating a reaction in the same stream stores its event
 * only once.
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

/** Checks each event's type, and fills in its default stream, pinned schema version and trace context, and its ID if `ids` is true. */
export function complete(
  { settings: { schemas, pinned }, nodes }: Cluster,
  events: readonly NewEvent[],
  stream: string | undefined,
  ids: boolean,
): api.NewStreamEvent[] {
  const trace = nodes.clusterVersion >= traceVersion ? currentTrace() : {};
  return events.map((event) => {
    const to = event.stream ?? stream;
    if (to === undefined) throw new TypeError(`the event ${event.type} has no stream`);
    pinned.check(event.type);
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

/** The first cluster version in which events can have a trace context. */
const traceVersion = 4;
