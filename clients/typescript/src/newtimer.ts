import type * as api from "./api.js";
import type { AnyEvent, NewEvent } from "./events.js";
import { invalid } from "./names.js";
import { checkOptions, warnOnce } from "./options.js";

/** The events that stop a timer, such as `{ type: "HoldPaid" }`. The default stream is that of the append. */
export type Unless = Pick<NewEvent, "type" | "stream"> | readonly Pick<NewEvent, "type" | "stream">[];

/** A timer to set atomically with an append. Events without a stream, and `version`, refer to the append's stream. */
export interface NewTimer {
  /** A date, or a duration such as `15m`. */
  when: Date | string;
  events: NewEvent | readonly NewEvent[];
  /**
   * Stops the timer if one of these events is appended after this append, even if it is deleted later. Requires cluster
   * version 10.
   */
  unless?: Unless | undefined;
  /**
   * Fires only if the streams of the timer's events receive no other event after this append, and are not deleted. This
   * suits a timeout for inactivity. Requires cluster version 10.
   */
  noLaterEvents?: boolean | undefined;
  /** The version that the stream must have when the timer fires. */
  version?: number | undefined;
  /** Further conditions, which are also checked when the timer fires. */
  conditions?: readonly api.Condition[] | undefined;
  /** Determines the timer's ID, as in `appendAt`. If another timer has this key, the append throws `IdReused`. */
  key?: string | undefined;
}

/**
 * Sets a timer, or cancels the one with an ID, atomically with the events beside which `decide` or a `work` handler returns
 * it. Cancelling requires cluster version 10, and skips a timer that has finished or does not exist.
 */
export type TimerChange = { timer: NewTimer } | { cancelTimer: string };

/** One element of the result of `decide` or of a `work` handler. */
export type Write<E extends AnyEvent = AnyEvent> = NewEvent<E> | TimerChange;

/** Everything that one append writes. */
export interface Writes {
  readonly events: readonly NewEvent[];
  readonly timers: readonly NewTimer[];
  readonly cancelTimers: readonly string[];
}

/** Recognizes a timer change. The result of `appendAt` is none, although it also has the member `timer`. */
export function isTimerChange(value: unknown): value is TimerChange {
  if (typeof value !== "object" || value === null || "type" in value) return false;
  return "timer" in value ? typeof value.timer === "object" : Object.hasOwn(value, "cancelTimer");
}

/** Sorts the result of a callback by kind. */
export function writesOf(all: readonly Write[]): Writes {
  const changes = all.filter(isTimerChange);
  const events = all.filter((one): one is NewEvent => !isTimerChange(one));
  if (events.length === 0 && changes.length > 0)
    throw invalid(
      "setting or cancelling a timer requires an event, by which retries are recognized: return one too, or call appendAt or cancelTimer",
    );
  return {
    events,
    timers: changes.flatMap((change) => ("timer" in change ? [change.timer] : [])),
    cancelTimers: changes.flatMap((change) => ("cancelTimer" in change ? [change.cancelTimer] : [])),
  };
}

/**
 * Validates a timer's options, and returns all its conditions. `events` are its events, `stream` is the append's stream,
 * and `own` is as in `noLaterEventsIn`.
 */
export function timerConditions(
  timer: NewTimer,
  events: readonly api.NewStreamEvent[],
  stream: string | undefined,
  own?: ReadonlySet<string>,
): api.Condition[] {
  checkOptions("a timer", timer, ["when", "events", "unless", "noLaterEvents", "version", "conditions", "key"]);
  const conditions = [...(timer.conditions ?? [])];
  if (timer.version !== undefined) {
    if (stream === undefined) throw new TypeError("a timer's version needs a stream; use conditions for several");
    conditions.push({ stream, version: timer.version });
  }
  if (timer.noLaterEvents) conditions.push(...noLaterEventsIn(events, own));
  return [...conditions, ...unlessConditions(timer.unless, stream)];
}

/**
 * Returns the conditions that none of the events is appended. Their order is canonical, because a rescheduled timer
 * continues only an identical condition.
 */
export function unlessConditions(unless: Unless | undefined, defaultStream: string | undefined): api.Condition[] {
  const types = new Map<string, Set<string>>();
  for (const { type, stream = defaultStream, ...others } of [unless ?? []].flat()) {
    if (typeof type !== "string" || Object.values(others).some((value) => value !== undefined))
      throw invalid("an event in unless has only a type and a stream: use a condition with a query to match tags");
    if (stream === undefined) throw invalid(`the event ${type} in unless has no stream`);
    types.set(stream, (types.get(stream) ?? new Set<string>()).add(type));
  }
  return [...types]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([stream, names]) => ({
      query: { streams: [stream], items: [{ types: [...names].sort() }] },
      no_later_events: true,
    }));
}

/**
 * Returns the conditions that the streams of a timer's events remain unchanged. `own` has the streams that the append reads
 * or writes, if they are known. The test kit omits it, and gets no warning.
 */
export function noLaterEventsIn(events: readonly api.NewStreamEvent[], own?: ReadonlySet<string>): api.Condition[] {
  const watched = [...new Set(events.map((event) => event.stream))];
  if (own && (watched.length > 1 || (own.size > 0 && watched.some((stream) => !own.has(stream)))))
    warnOnce(
      "noLaterEvents watches several streams, or one that the append neither reads nor writes, and any event there stops the timer: " +
        'list the events that should stop it instead, as in unless: { type: "HoldPaid" }',
    );
  return watched.map((stream) => ({ stream, no_later_events: true }));
}
