// An overview of the log, shown while no event is selected.

import { links, to } from "./address.js";
import { ask } from "./api.js";
import { draw, h } from "./dom.js";
import { queryOf } from "./filter.js";
import { fewEvents, firstSteps } from "./firststeps.js";
import { categoryOf } from "./named.js";
import { mayReadAll, readable } from "./rights.js";
import { list, number } from "./words.js";

/** @typedef {{ name: string, events: number }} Name */

/** @param {import("./main.js").Identity} who @param {import("./filter.js").Filter} filter @param {AbortSignal} signal */
export async function contents(who, filter, signal) {
  if (!mayReadAll(who)) return allowed(who);
  const isFiltered = Object.keys(filter).length > 0;
  const [categories, types, isPart] = isFiltered
    ? await matching(filter, signal)
    : await Promise.all([names("category", signal), names("type", signal), false]);
  if (categories.length + types.length === 0) return isFiltered ? [] : firstSteps(who, signal);
  const isNew = !isFiltered && categories.reduce((n, { events }) => n + events, 0) < fewEvents;
  const narrowed = (/** @type {string} */ by) => (/** @type {string} */ name) =>
    to(["log"], queryOf({ ...filter, [by]: [name] }));
  return [
    isNew && (await firstSteps(who, signal)),
    h("h2", null, isFiltered ? "Filter summary" : "Overview"),
    isPart && h("p", { class: "note" }, `Only the newest ${number(counted)} events are counted.`),
    table("Events by category", categories, narrowed("category")),
    table("Events by type", types, narrowed("type")),
    h("p", { class: "note" }, "Select an event to see its data, its causes and the rows that it changed."),
  ];
}

const counted = 1000; // maximum number of events counted for a filter

/**
 * Counts the newest events of a filter by category and by type, and reports whether more events match.
 * @param {import("./filter.js").Filter} filter
 * @param {AbortSignal} signal
 * @returns {Promise<[Name[], Name[], boolean]>}
 */
async function matching(filter, signal) {
  const query = { system: "false", ...filter, order: "desc", limit: counted, preview: 1, consistency: "local" };
  /** @type {{ events: import("./feed.js").Event[], next?: string }} */
  const { events, next } = await ask("/v1/events", { query, signal });
  /** @param {string[]} all */
  const tally = (all) =>
    [...new Set(all)]
      .map((name) => ({ name, events: all.filter((one) => one === name).length }))
      .sort((a, b) => b.events - a.events);
  return [
    tally(events.map(({ stream }) => categoryOf(stream))),
    tally(events.map(({ type }) => type)),
    next !== undefined,
  ];
}

/** Excludes the placeholder "none", which is granted to tokens that should have no permissions. @param {string} name */
const isNamed = (name) => name !== "none";

/** Lists the permissions of a restricted token. @param {import("./main.js").Identity} who */
function allowed(who) {
  const { projections = [], work = [], append = [] } = who;
  const all = [
    ...readable(who).map((one) => ({ ...one, kind: "" })),
    ...[...new Set(projections.map((permission) => permission.replace(/:.*/s, "")))]
      .filter(isNamed)
      .map((name) =>
        name === "*"
          ? { name: "All projections", address: to(["state"]), kind: "" }
          : { name, address: links.projection(name), kind: " projection" },
      ),
    ...work
      .filter(isNamed)
      .map((name) =>
        name === "*"
          ? { name: "All groups", address: to(["work"]), kind: "" }
          : { name, address: links.group(name), kind: " group" },
      ),
  ];
  const items = all.map(({ name, address, kind }) =>
    h("li", null, h("a", { href: address }, h("bdi", null, name)), kind && h("span", { class: "note" }, kind)),
  );
  return [
    h("h2", null, items.length > 0 ? "Your token may read" : "Your token may read no events"),
    h("ul", { class: "names" }, items),
    append.length > 0 && h("p", null, `It may append to ${append.includes("*") ? "all streams" : list(append)}.`),
  ];
}

/** @param {string} kind @param {AbortSignal} signal @returns {Promise<Name[]>} */
async function names(kind, signal) {
  const { names } = await ask("/v1/names", {
    query: { kind, order: "events", limit: 1000, consistency: "local" },
    signal,
  });
  return names.filter((/** @type {Name} */ one) => !one.name.startsWith("$"));
}

const first = 15; // number of names shown initially

/** @param {string} title @param {Name[]} names by descending event count @param {(name: string) => string} address */
function table(title, names, address) {
  const most = Math.max(1, names[0]?.events ?? 0);
  const body = h("tbody", null, rows(names.slice(0, first), most, address));
  const more = h("button", { type: "button", class: "quiet expands", click: all }, `All ${number(names.length)}`);
  function all() {
    body.append(...rows(names.slice(first), most, address));
    more.remove();
  }
  return [h("table", { class: "names" }, h("caption", null, title), body), names.length > first && more];
}

/** @param {Name[]} names @param {number} most @param {(name: string) => string} address */
function rows(names, most, address) {
  return names.map(({ name, events }) => {
    const bar = draw("svg", { viewBox: "0 0 100 4", preserveAspectRatio: "none", "aria-hidden": "true" });
    bar.append(draw("rect", { width: (100 * events) / most, height: 4 }));
    return h(
      "tr",
      null,
      h("th", { scope: "row" }, h("a", { href: address(name) }, h("bdi", null, name))),
      h("td", null, bar),
      h("td", null, number(events)),
    );
  });
}
