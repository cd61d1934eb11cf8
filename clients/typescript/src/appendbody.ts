// The one conversion from an application's values to a request, which appends, timers, decisions and workers share.
import type * as api from "./api.js";
import type { Append } from "./appends.js";
import type { Cluster } from "./cluster.js";
import type { NewEvent } from "./events.js";
import { type Parted, part } from "./history.js";
import { complete } from "./ids.js";
import { type NewTimer, timerConditions, type Writes } from "./newtimer.js";
import { answering, type Delivery, latest, settling, tagged } from "./settling.js";
import { timerTime } from "./times.js";

interface Circumstances {
  /** The stream of events that name none. */
  readonly stream: string | undefined;
  readonly conditions?: readonly api.Condition[];
  readonly settles: readonly Delivery[];
  /** The position at which the conditions were read, if it is known. */
  readonly read?: Parted;
  /** The node derives missing event IDs from an idempotency key. */
  readonly keyed?: boolean;
}

/** Returns the body of an append, and the highest position that it refers to. */
export function appendBody(
  cluster: Cluster,
  writes: Writes,
  circumstances: Circumstances,
): { append: Append; place: Parted } {
  const { stream, conditions = [], settles, read = { position: 0, log: "" }, keyed = false } = circumstances;
  const events = keyed ? tagged(settles, writes.events) : answering(settles, writes.events);
  const timers = writes.timers.map((timer) => timerBody(cluster, timer, writes.events, circumstances));
  const checked = [...conditions, ...timers.flatMap((timer) => timer.conditions ?? [])];
  cluster.settings.pinned.checkConditions(checked);
  const positions = checked.map((condition) => ("after" in condition ? part(condition.after).position : 0));
  return {
    append: {
      events: complete(cluster, events, stream, !keyed),
      ...(conditions.length > 0 && { conditions }),
      ...settling(settles),
      ...(timers.length > 0 && { timers }),
      ...(writes.cancelTimers.length > 0 && { cancel_timers: writes.cancelTimers }),
    },
    place: latest(cluster.history, { position: Math.max(read.position, ...positions), log: read.log }, settles),
  };
}

/** Returns a timer that is set together with the events `beside`. */
function timerBody(
  cluster: Cluster,
  timer: NewTimer,
  beside: readonly NewEvent[],
  circumstances: Circumstances,
): api.NewTimer {
  const { stream, settles, keyed } = circumstances;
  const listed = [timer.events ?? []].flat() as NewEvent[];
  // With its own IDs, the append may repeat one that had another cause, and its timers must then be the same.
  const mayRepeat = keyed || beside.every((event) => event.id !== undefined);
  const events = complete(cluster, mayRepeat ? tagged(settles, listed) : answering(settles, listed), stream, false);
  const conditions = timerConditions(timer, events, stream, ownStreams(beside, circumstances));
  return { ...timerTime(timer.when), events, conditions, ...(timer.key !== undefined && { key: timer.key }) };
}

/** Returns the streams that an append reads or writes, or none if a query makes them unknown. */
function ownStreams(events: readonly NewEvent[], { stream, conditions = [] }: Circumstances): Set<string> {
  const read = conditions.flatMap((condition) => ("stream" in condition ? [condition.stream] : []));
  if (read.length < conditions.length) return new Set();
  return new Set([...read, ...[{ stream }, ...events].flatMap((named) => named.stream ?? [])]);
}
