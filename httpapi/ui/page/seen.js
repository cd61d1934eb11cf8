// Remembers the last log position that the user saw, in the browser's local storage.

import { ask } from "./api.js";
import { clusterTime } from "./clock.js";
import { at, count } from "./words.js";

const key = "cairn-seen";
const away = 10 * 60_000; // minimum absence in milliseconds before new events are reported

/** @typedef {{ log: string, position: number, time: number }} Place */

/**
 * Saves the newest position when the page is hidden, and reports new events when the user returns.
 * @param {AbortSignal} signal
 * @param {() => { log: string, position: number }} newest
 * @param {(position: number, text: string) => void} tell
 */
export function since(signal, newest, tell) {
  const look = () => {
    const last = known();
    const now = newest();
    if (!last || last.log !== now.log || last.position >= now.position || clusterTime() - last.time < away) return;
    const query = { from_time: new Date(last.time).toISOString(), parts: 1, system: "false", consistency: "local" };
    ask("/v1/counts", { query, signal }).then(
      ({ events }) => events > 0 && tell(last.position, `${count(events, "event")} since ${at(last.time)}`),
      () => {}, // the list works without the count
    );
  };
  const left = () => {
    const { log, position } = newest();
    if (document.hidden && position > 0)
      localStorage.setItem(key, JSON.stringify({ log, position, time: clusterTime() }));
  };
  document.addEventListener("visibilitychange", () => (document.hidden ? left() : look()), { signal });
  look();
}

/** @returns {Place | null} */
function known() {
  try {
    return JSON.parse(localStorage.getItem(key) ?? "null");
  } catch {
    return null; // the stored value is invalid
  }
}
