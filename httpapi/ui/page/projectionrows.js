// The rows of a projection, as a table with one column per state field.

import { links } from "./address.js";
import { ask, isLeft, Problem, path } from "./api.js";
import { stateAsOf } from "./asof.js";
import { badge, warnings } from "./badge.js";
import { clusterTime } from "./clock.js";
import { h, show } from "./dom.js";
import { isObject } from "./json.js";
import { ranked } from "./kinds.js";
import { complaint, latest } from "./later.js";
import { every } from "./live.js";
import { loadMenu, most } from "./loadmenu.js";
import { learnCategories } from "./named.js";
import { isProcess } from "./processes.js";
import { rowPrefix } from "./rights.js";
import { sheetOf } from "./sheet.js";
import { Table } from "./table.js";
import { at, count, number } from "./words.js";

/**
 * @typedef {{ key: string, state: any, events: number, position: number, failed?: { position: number, reason: string } }} Row
 * @typedef {{ rows: Row[], isPart: boolean, untested: number, why: string, deleted: number, hasStopped: boolean, asOf: number, total?: string }} Found
 *   untested: rows for which the expression failed; deleted: streams whose rows are missing in the past
 */

const few = 3000; // tables up to this many rows refresh automatically
const columns = 100; // a limit is needed because field names may come from event data

/** @param {import("./main.js").Frame} frame @param {string} name @param {string} then the time as of which they are shown; "" = now */
export function rowList({ place, signal, who }, name, then) {
  const renewed = latest(signal);
  const prefix = rowPrefix(who, name);
  const part = loadMenu(place, signal, look);
  const status = h("div", { role: "status" });
  const readAt = h("span");
  const again = h("button", { type: "button", class: "quiet", hidden: true, click: look }, "Refresh");
  const remark = h("span", { class: "note read" }, part.summary, readAt, again);
  const table = new Table(name, signal, { past: then, tool: part.element, remark, searched });
  /** Whether the rows have not fit in the browser, so that the node must search them. */
  let isLarge = false;
  let typing = 0;
  /** The displayed result, or null while it is reloading. @type {Found | null} */
  let shown = null;
  let ends = signal;
  /** Whether the node responded with 503, for example while it builds the projection. The next poll retries. */
  let isUnavailable = false;
  look();
  every(3000, signal, follow);
  return { elements: [status, table.element], offerIndexes: part.offerIndexes };

  function searched() {
    clearTimeout(typing);
    if (isLarge) typing = window.setTimeout(look, 250);
  }

  /**
   * Reads the rows and, if the node filters them, the total without filters.
   * @param {AbortSignal} own @param {(rows: number) => void} [tell] @returns {Promise<Found>}
   */
  async function load(own, tell) {
    const filters = part.query();
    const search = isLarge ? table.search : "";
    const all = { prefix, ...stateAsOf(then) };
    const which = { ...all, ...filters, prefix: filters.prefix || prefix, ...searching(search, filters.where) };
    const isFiltered = search || filters.prefix || filters.where || filters.match || filters.range;
    const [found, total] = await Promise.all([
      read(name, which, own, tell),
      isFiltered ? totalOf(name, all, own) : null,
    ]);
    const isComparable = total && total.count >= found.rows.length && which.prefix.startsWith(prefix);
    if (!isComparable) return found;
    return { ...found, total: total.count_capped ? `${number(total.count)}+ rows` : count(total.count, "row") };
  }

  /** Reloads the rows. It hides the old ones first, so that they never appear under a new filter expression. */
  async function look() {
    ends = renewed();
    const own = ends;
    const tell = (/** @type {number} */ n) =>
      show(status, h("p", { class: "note" }, n > 0 ? `Loading: ${count(n, "row")} so far …` : "Loading …"));
    [shown, isUnavailable] = [null, false];
    table.element.classList.add("void");
    tell(0);
    try {
      const [found] = await Promise.all([load(own, tell), learnCategories(who, own)]);
      draw(found);
      if (found.isPart && !isLarge) {
        isLarge = true;
        if (table.search) searched();
      }
    } catch (error) {
      if (!isLeft(error)) show(status, complaint(error));
      isUnavailable = error instanceof Problem && error.status === 503;
    }
  }

  /** Refreshes a small table. If the table is large or the user is reading it, this shows the Refresh button instead. */
  async function follow() {
    const [before, own] = [shown, ends];
    if (isUnavailable) return look();
    if (!before || then) return;
    const query = { prefix, limit: 1, consistency: "local" };
    const { as_of: asOf } = await ask(path`/v1/projections/${name}/rows`, { query, signal: own });
    if (asOf === before.asOf) return stamp();
    again.hidden = before.rows.length <= few && !table.isRead;
    if (!again.hidden) return;
    const found = await load(own);
    if (JSON.stringify({ ...found, asOf: 0 }) !== JSON.stringify({ ...before, asOf: 0 })) return draw(found);
    shown = found;
    stamp();
  }

  function stamp() {
    again.hidden = true;
    if (!then) show(readAt, `Read at ${at(clusterTime())}`);
  }

  /** @param {Found} found */
  function draw(found) {
    const sheet = rowSheet(found.rows, name);
    shown = found;
    show(
      status,
      warnings([...gaps(found), isLarge && table.search !== "" && onNode, sheet.columns.length > columns && tooWide]),
    );
    table.show(sheet, found.total);
    table.element.classList.remove("void");
    stamp();
  }
}

const onNode = "The node searches this large table, but only its keys and top-level text fields.";

/** Returns the parameters that add a text search to a condition. @param {string} text @param {string} where @returns {Record<string, string>} */
function searching(text, where) {
  if (text === "") return {};
  const has = (/** @type {string} */ value) => `nocase(${value}).contains(nocase(params.text))`;
  const search = `${has("key")} || state.exists(field, type(state[field]) == string && ${has("state[field]")})`;
  return { where: where ? `(${where}\n) && (${search})` : search, params: JSON.stringify({ text }) };
}

/**
 * Counts rows. Returns null if the node is too old for that.
 * @param {string} name @param {Record<string, string>} which @param {AbortSignal} signal
 * @returns {Promise<{ count: number, count_capped?: boolean } | null>}
 */
async function totalOf(name, which, signal) {
  const query = { ...which, count: "true", limit: 1, consistency: "local" };
  try {
    return await ask(path`/v1/projections/${name}/rows`, { query, signal });
  } catch (error) {
    if (error instanceof Problem && error.status === 400) return null;
    throw error;
  }
}

const tooWide = `The table shows only the first ${columns} fields. Select a row to see all of it.`;

/** Returns warnings about rows that are missing from the table. @param {Found} found */
const gaps = ({ rows, isPart, untested, why, deleted, hasStopped }) => [
  hasStopped && "The projection has stopped rows, so this table may be outdated or incomplete.",
  isPart &&
    `Only ${number(rows.length)} rows are loaded. Counts, sums and CSV exclude the rest. Search, or set a filter under Load.`,
  untested > 0 && `${count(untested, "row")} could not be evaluated: ${why}`,
  deleted > 0 &&
    `${count(deleted, "stream was", "streams were")} deleted since. The corresponding past rows are missing here.`,
];

/**
 * Reads all rows as of one position. With an index, each page is current, and asOf is that of the first.
 * @param {string} name
 * @param {Record<string, string>} which
 * @param {AbortSignal} signal
 * @param {(rows: number) => void} [tell] receives the number of rows loaded so far
 * @returns {Promise<Found>}
 */
async function read(name, which, signal, tell) {
  /** By key, because a row may move to a later page of an index. @type {Map<string, Row>} */
  const rows = new Map();
  let [untested, why, deleted, asOf] = [0, "", 0, 0];
  let hasStopped = false;
  for (let rest = {}; ; tell?.(rows.size)) {
    const query = { ...which, ...rest, limit: 1000, consistency: "local" };
    const page = await ask(path`/v1/projections/${name}/rows`, { query, signal });
    for (const row of page.rows) rows.set(row.key, row);
    asOf ||= page.as_of;
    hasStopped ||= Boolean(page.has_stopped_rows);
    untested += page.failed?.rows ?? 0;
    deleted += page.deleted?.streams ?? 0;
    why ||= page.failed ? `${page.failed.key}: ${page.failed.reason}` : "";
    if (!page.next || rows.size >= most)
      return { rows: [...rows.values()], isPart: Boolean(page.next), untested, why, deleted, hasStopped, asOf };
    rest = { after: page.next, at_position: which.index ? null : asOf, at_time: null };
  }
}

/** Returns the sorted names of the rows' state fields. @param {Row[]} rows */
export const membersOf = (rows) =>
  [...new Set(rows.flatMap(({ state }) => (isObject(state) ? Object.keys(state) : [])))].sort();

/**
 * Builds a sheet with the key first, followed by the most informative columns.
 * @param {Row[]} rows
 * @param {string} name of the projection that has them; "" = none yet
 * @returns {import("./sheet.js").Sheet}
 */
export function rowSheet(rows, name) {
  const members = membersOf(rows).slice(0, columns);
  const lines = rows.map(({ key, state, failed }) => ({
    values: [
      key,
      ...members.map((member) => (isObject(state) && Object.hasOwn(state, member) ? state[member] : undefined)),
    ],
    head: () => [
      name
        ? h(
            "a",
            { href: isProcess(state) ? links.stream(key) : links.row(name, key), class: "mono" },
            h("bdi", null, key),
          )
        : h("bdi", { class: "mono" }, key),
      failed && [" ", badge("stopped", "bad")],
    ],
  }));
  const all = sheetOf([members.includes("Row") ? "Key of the row" : "Row", ...members], lines).columns;
  return { columns: [...all.slice(0, 1), ...ranked(all.slice(1))], lines };
}
