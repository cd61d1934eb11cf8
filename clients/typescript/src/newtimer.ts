import type * as api from "./api.js";
import type { Cluster } from "./cluster.js";
import type { NewEvent } from "./events.js";
import { complete } from "./ids.js";
import { checkOptions } from "./options.js";
import { timerTime } from "./times.js";

/** A timer to set atomically with an append. Events without a stream, and `version`, refer to the append's stream. */
export interface NewTimer {
  /** A date, or a duration such as `15m`. */
  when: Date | string;
  events: NewEvent | readonly NewEvent[];
  /** The version that the stream must have when the timer fires. */
  version?: number | undefined;
  /** Further conditions, which are also checked when the timer fires. */
  conditions?: readonly api.Condition[] | undefined;
  /** Determines the timer's ID, as in `appendAt`. If another timer has this key, the append throws `IdReused`. */
  key?: string | undefined;
}

/** Converts a timer to its request form. */
export function timerOf(cluster: Cluster, timer: NewTimer, stream: string | undefined): api.NewTimer {
  checkOptions("a timer", timer, ["when", "events", "version", "conditions", "key"]);
  const { when, version, key } = timer;
  const conditions = [...(timer.conditions ?? [])];
  if (version !== undefined) {
    if (stream === undefined) throw new TypeError("a timer's version needs a stream; use conditions for several");
    conditions.push({ stream, version });
  }
  const events = complete(cluster, [timer.events].flat() as NewEvent[], stream, false);
  return { ...timerTime(when), events, conditions, ...(key !== undefined && { key }) };
}
