// The number of events that match a log filter, and suggestions if there are none.

import { to } from "./address.js";
import { inAnyCase } from "./anycase.js";
import { ask } from "./api.js";
import { h, show } from "./dom.js";
import { queryOf, textOf } from "./filter.js";
import { every } from "./live.js";
import { count } from "./words.js";

/** @typedef {import("./filter.js").Filter} Filter */

const suggested = 8; // maximum number of suggestions per filter value

/**
 * Shows how many events match a filter, with a link to their table. Call `outdated` when more have arrived.
 * @param {Filter} filter
 * @param {AbortSignal} signal
 */
export function matchCount(filter, signal) {
  const total = h("strong");
  const table = h("a", { href: to(["events"], queryOf(filter)) }, "Table, sums and CSV");
  let isOutdated = true;
  every(3000, signal, async () => {
    if (!isOutdated) return;
    isOutdated = false;
    try {
      const query = { system: "false", ...filter, parts: 1, consistency: "local" };
      const { events } = await ask("/v1/counts", { query, signal });
      show(total, count(events, "matching event"));
    } catch (error) {
      isOutdated = true;
      show(total, "Count unavailable");
      throw error;
    }
  });
  return { element: h("span", null, total, " · ", table), outdated: () => (isOutdated = true) };
}

/**
 * Links to filters in which an unknown name is completed, or corrected in its letter case.
 * @param {Filter} filter
 * @param {AbortSignal} signal
 */
export async function similarFilters(filter, signal) {
  const searches = ["stream_prefix", "category", "type", "tag"].flatMap((parameter) =>
    (filter[parameter] ?? []).map(async (value, i, values) => {
      const isPrefix = parameter === "stream_prefix";
      const found = await inAnyCase(isPrefix ? "stream" : parameter, value, signal);
      const names = new Set(found.map((name) => (isPrefix ? name.slice(0, value.length) : name)));
      if (names.has(value)) return [];
      return [...names].slice(0, suggested).map((name) => ({ ...filter, [parameter]: values.with(i, name) }));
    }),
  );
  const links = (await Promise.all(searches))
    .flat()
    .map((one) => h("p", null, h("a", { href: to(["log"], queryOf(one)) }, h("bdi", null, textOf(one)))));
  return links.length > 0 && [h("p", null, "Filters use exact names. These are similar:"), links];
}
