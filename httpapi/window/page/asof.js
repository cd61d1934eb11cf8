// Fields that take a day and a time of it, and lead to the state as it was then. A day alone means its end.
import { ask, Problem } from "./api.js";
import { clusterTime } from "./clock.js";
import { h } from "./dom.js";
import { complaint } from "./later.js";
import { dayOf, endOfDay } from "./words.js";

/**
 * @param {string} state the path of the state
 * @param {AbortSignal} signal
 * @param {(position: number | null) => void} choose gets the last event up to then; null = the newest
 */
export function asOf(state, signal, choose) {
  const day = h("input", { type: "date", id: "day", change: look });
  const clock = h("input", { type: "time", "aria-label": "Time of that day", change: look });
  const fault = h("span", { class: "note", role: "status" });
  return h("div", { class: "asof" }, fault, h("label", { for: "day" }, "As of"), day, clock);

  async function look() {
    fault.replaceChildren();
    const time = new Date(`${day.value || dayOf(new Date(clusterTime()))}T${clock.value || "00:00"}`);
    const end = clock.value ? time : endOfDay(time);
    if (!(end.getTime() < clusterTime())) return choose(null);
    try {
      const query = { at_time: end.toISOString(), consistency: "local" };
      choose((await ask(state, { query, signal })).position);
    } catch (error) {
      const isEarly = error instanceof Problem && error.code === "not-found";
      const early = `There was nothing ${clock.value ? "at that time" : "on that day"} yet.`;
      fault.replaceChildren(isEarly ? early : (complaint(error) ?? ""));
    }
  }
}
