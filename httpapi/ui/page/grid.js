// Renders a sheet as an HTML table.
import { amount, places } from "./amount.js";
import { stateBadge } from "./badge.js";
import { decimalOf, sum } from "./decimal.js";
import { h } from "./dom.js";
import { isObject, plain } from "./json.js";
import { isEmpty } from "./kinds.js";
import { streamLink } from "./named.js";
import { valuesOf } from "./sheet.js";
import { line } from "./value.js";
import { count, day, daysAway, distance, exactly, isDay, isTime, number, shortened, when, zone } from "./words.js";

/** @typedef {import("./sheet.js").Column} Column @typedef {import("./dom.js").Child} Child */

/**
 * @typedef {{ order?: { sort: string, isDown: boolean, choose: (name: string) => void }, shown?: number, room?: number, past?: string }} How
 *   order enables sorting and totals. shown limits the rows, and room the characters per value. past is the table's
 * as-of time.
 */

/** @param {import("./sheet.js").Sheet} sheet @param {How} [how] */
export function grid({ columns, lines }, how = {}) {
  if (lines.length === 0) return h("p", { class: "note none" }, "No rows.");
  const some = lines.slice(0, how.shown);
  const digits = new Map(columns.map(({ at }) => [at, places(valuesOf(some, at))]));
  /** @param {(column: Column) => Child} content */
  const row = (content) =>
    h(
      "tr",
      null,
      columns.map((column, i) =>
        i === 0
          ? h("th", { scope: "row" }, content(column))
          : h("td", { class: column.kind, "data-name": column.name }, content(column)),
      ),
    );
  const body = some.map(({ values, head }) =>
    row((column) => (column.at === 0 && head ? head() : cell(values[column.at], column, digits.get(column.at), how))),
  );
  const foot = (/** @type {Column} */ { at, isSummed }) =>
    at === 0 ? `Sum of all ${number(lines.length)}` : isSummed && total(valuesOf(lines, at), digits.get(at));
  const hasSums = how.order && lines.length > 1 && columns.some(({ isSummed }) => isSummed);
  const heads = columns.map((column) => columnHead(column, how));
  return h(
    "table",
    { class: "lines rowlines" },
    h("thead", null, h("tr", null, heads)),
    h("tbody", null, body),
    hasSums && h("tfoot", null, row(foot)),
  );
}

/** @param {Column} column @param {How} how */
function columnHead({ name, kind }, { order }) {
  const title = [h("bdi", null, name), kind === "time" && h("small", null, ` ${zone()}`)];
  return h(
    "th",
    { scope: "col", class: kind, "aria-sort": order?.sort === name && (order.isDown ? "descending" : "ascending") },
    order ? h("button", { type: "button", click: () => order.choose(name) }, title) : title,
  );
}

/** @param {any} value @param {Column} column @param {number | undefined} digits @param {How} how @returns {Child} */
function cell(value, { kind, at }, digits, { room = 120, past }) {
  if (isEmpty(value) || value === "") return at === 0 && h("i", { class: "note" }, "empty");
  if (isTime(value))
    return h(
      "time",
      { datetime: value, title: exactly(value) },
      when(value),
      " ",
      h("small", null, distance(value, past)),
    );
  if (isDay(value))
    return h("time", { datetime: value, title: value }, day(value), " ", h("small", null, daysAway(value, past)));
  if (kind === "state") return stateBadge(value);
  if (isObject(value)) return line(value, room);
  if (kind === "amount" && decimalOf(value)) return h("bdi", null, amount(value, digits));
  const text = plain(value);
  return streamLink(value) || h("bdi", { title: text.length > 30 && shortened(text, 1000) }, shortened(text, room));
}

/**
 * Renders a column's sum and the number of non-numeric values that it excludes.
 * @param {any[]} values
 * @param {number | undefined} digits
 */
function total(values, digits) {
  const others = values.filter((value) => !isEmpty(value) && !decimalOf(value)).length;
  return [amount(sum(values), digits), others > 0 && h("small", null, ` excluding ${count(others, "non-number")}`)];
}
