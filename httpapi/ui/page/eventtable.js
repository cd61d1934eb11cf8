// The events of a log filter as a table with one column per data field, for sums and CSV export.

import { links, to } from "./address.js";
import { isLeft, send } from "./api.js";
import { warnings } from "./badge.js";
import { clusterTime } from "./clock.js";
import { h, heading, show } from "./dom.js";
import { filterIn, queryOf, textOf } from "./filter.js";
import { dotted, flatten, isObject, parse } from "./json.js";
import { complaint } from "./later.js";
import { learnCategories } from "./named.js";
import { sheetOf } from "./sheet.js";
import { Table } from "./table.js";
import { at, count, number } from "./words.js";

/** @typedef {import("./feed.js").Event} Event */

// Limits on what the browser loads.
const [maxEvents, maxBytes, maxFields] = [50_000, 64 << 20, 100];

/** @type {import("./main.js").View} */
export function eventTable({ root, place, signal, who, title }) {
  const filter = filterIn(place.query);
  const name = textOf(filter) || "All events";
  title(name);
  const status = h("div", { role: "status" });
  const remark = h("span", { class: "note read" });
  const table = new Table("events", signal, { remark });
  table.element.hidden = true;
  const head = heading(h("a", { href: to(["log"], queryOf(filter)) }, "Log"), h("bdi", null, name));
  show(root, h("section", { class: "now" }, head, status, table.element));
  load().catch((error) => isLeft(error) || show(status, complaint(error)));

  async function load() {
    show(remark, `Read at ${at(clusterTime())}`);
    const progress = (/** @type {number} */ n) =>
      show(status, h("p", { class: "note" }, `Loading: ${count(n, "event")} so far …`));
    const [{ events, isPart }] = await Promise.all([read(filter, signal, progress), learnCategories(who, signal)]);
    const { sheet, fields } = eventSheet(events);
    const opaque = events.filter((event) => event.erased || event.data_base64 !== undefined).length;
    const gaps = [
      isPart &&
        `Only the newest ${number(events.length)} events are loaded. Counts, sums and CSV exclude the rest, so narrow the filter.`,
      opaque > 0 && `Sums exclude ${count(opaque, "event")} with erased or binary data.`,
      fields > maxFields && `The table and CSV have only ${maxFields} of ${number(fields)} data fields.`,
    ];
    show(status, warnings(gaps));
    table.show(sheet);
    table.element.hidden = false;
  }
}

/**
 * Reads the events of a filter, newest first.
 * @param {import("./filter.js").Filter} filter
 * @param {AbortSignal} signal
 * @param {(events: number) => void} progress
 */
async function read(filter, signal, progress) {
  /** @type {Event[]} */
  const events = [];
  for (let [before, bytes] = ["", 0]; ;) {
    progress(events.length);
    const query = { system: "false", ...filter, order: "desc", before, limit: 1000, consistency: "local" };
    const { text } = await send("/v1/events", { query, signal });
    const page = parse(text);
    events.push(...page.events);
    bytes += text.length;
    if (!page.next || events.length >= maxEvents || bytes >= maxBytes) return { events, isPart: Boolean(page.next) };
    before = new URL(page.next, location.href).searchParams.get("before") ?? "";
  }
}

/** Builds the sheet, and counts the data fields, including those that do not fit. @param {Event[]} events */
function eventSheet(events) {
  const hasData = (/** @type {any} */ data) =>
    isObject(data) ? Object.keys(data).length > 0 : (data ?? null) !== null;
  const values = events.map(({ data }) => (hasData(data) ? flatten(data, "/data") : new Map()));
  const all = [...new Set(values.flatMap((fields) => [...fields.keys()]))];
  const pointers = all.slice(0, maxFields);
  const lines = events.map(({ position, time, stream, type, tags, by }, i) => ({
    values: [position, time, stream, type, ...pointers.map((pointer) => values[i]?.get(pointer)), tags?.join(" "), by],
    head: () => h("a", { href: links.event(position) }, number(position)),
  }));
  const names = ["position", "time", "stream", "type", ...pointers.map(dotted), "tags", "by"];
  return { sheet: sheetOf(names, lines), fields: all.length };
}
