// The finished processes (durable workflows) of a consumer group, filtered by outcome and date.

import { links } from "./address.js";
import { ask, cursorOf, path } from "./api.js";
import { badge } from "./badge.js";
import { h, show } from "./dom.js";
import { complaint, latest } from "./later.js";
import { at, shortened } from "./words.js";

/** @type {Record<string, import("./badge.js").Tone>} */
const tones = {
  completed: "good",
  failed: "bad",
  cancelled: "plain",
  terminated: "plain",
  erased: "plain",
  ignored: "warn",
};

/**
 * Returns a collapsed list, which loads whenever it is opened or a filter changes.
 * @param {string} name of the group
 * @param {string | null} chosen an outcome with which the list opens
 * @param {AbortSignal} signal
 */
export function finishedProcesses(name, chosen, signal) {
  const nextSignal = latest(signal);
  const change = () => load(null);
  const outcome = h(
    "select",
    { change },
    h("option", { value: "" }, "All outcomes"),
    Object.keys(tones).map((one) => h("option", { selected: one === chosen }, one)),
  );
  const dayInput = () => h("input", { type: "date", max: "9999-12-30", change });
  const [from, to] = [dayInput(), dayInput()];
  const rows = h("tbody");
  const foot = h("div", { class: "note more" });
  const titles = ["Workflow", "Outcome", "Reason", "Time"].map((title) => h("th", { scope: "col" }, title));
  const list = h(
    "details",
    { class: "finished", open: chosen !== null },
    h("summary", null, "Finished workflows and ignored starts"),
    h(
      "p",
      { class: "buttons filters" },
      h("label", null, "Outcome ", outcome),
      h("label", null, "From ", from),
      h("label", null, "Through ", to),
    ),
    h("table", { class: "lines timers" }, h("thead", null, h("tr", null, titles)), rows),
    foot,
  );
  list.addEventListener("toggle", () => list.open && change());
  return list;

  /** @param {string | null} after the cursor of the previous page */
  async function load(after) {
    if (!after) show(rows);
    show(foot, "Loading…");
    try {
      const times = { from_time: midnight(from.value, 0), to_time: midnight(to.value, 1) };
      const query = { outcome: outcome.value || null, ...times, after };
      const { finished, next } = await ask(path`/v1/processes/${name}/finished`, { query, signal: nextSignal() });
      rows.append(...finished.map(row));
      if (next && finished.length === 0) await load(cursorOf(next));
      else if (next) show(foot, h("button", { type: "button", click: () => load(cursorOf(next)) }, "Show older"));
      else show(foot, rows.childElementCount === 0 && "No finished workflow matches.");
    } catch (error) {
      show(foot, complaint(error));
    }
  }
}

/** Returns the start of a local day, or null if day is empty. @param {string} day @param {number} daysLater */
function midnight(day, daysLater) {
  if (!day) return null;
  const time = new Date(`${day}T00:00`);
  time.setDate(time.getDate() + daysLater);
  return time.toISOString();
}

/** @param {{ stream: string, outcome: string, reason?: string, time: string, start?: number, rerun?: boolean }} process */
function row({ stream, outcome, reason = "", time, start, rerun }) {
  const ignored = start && [h("a", { href: links.event(start) }, `Event ${start}`), " has a tag that was already used"];
  return h(
    "tr",
    null,
    h("th", { scope: "row", class: "mono" }, h("a", { href: links.stream(stream) }, h("bdi", null, stream))),
    h("td", null, badge(outcome, tones[outcome]), rerun && [" ", badge("rerun")]),
    h("td", null, ignored || shortened(reason, 200)),
    h("td", null, at(time)),
  );
}
