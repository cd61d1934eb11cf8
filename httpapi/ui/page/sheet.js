// Filters, sorts, groups and sums table data, without accessing the DOM.
import { compared, decimalOf, digitsOf, sum } from "./decimal.js";
import { plain } from "./json.js";
import { addsUp, isEmpty, kindOf } from "./kinds.js";
import { meets } from "./rowtests.js";
import { dayOf, isDay, isTime } from "./words.js";

/**
 * @typedef {{ name: string, at: number, kind: import("./kinds.js").Kind, isSummed: boolean }} Column at: its place in the values of a line
 * @typedef {{ values: any[], head?: () => import("./dom.js").Child }} Line head: what is shown instead of the first value
 * @typedef {{ columns: Column[], lines: Line[] }} Sheet
 * @typedef {{ search: string, conditions: import("./rowtests.js").Condition[], by: string, sort: string, isDown: boolean,
 *   hidden: string[], switched: string[] }} Question by: the column whose values group the lines; switched: columns that are summed
 *   although they don't look like amounts, or the other way round
 */

/** @param {string[]} names @param {Line[]} lines @returns {Sheet} */
export function sheetOf(names, lines) {
  const columns = names.map((name, at) => {
    const kind = kindOf(name, valuesOf(lines, at));
    return { name, at, kind, isSummed: at > 0 && addsUp(name, kind) };
  });
  return { columns, lines };
}

/** @param {Line[]} lines @param {number} at */
export const valuesOf = (lines, at) => lines.map(({ values }) => values[at]);

/** @param {Column} column */
export const hasNumbers = ({ kind }) => kind === "amount" || kind === "id";

/**
 * Applies a query to a sheet. Returns the resulting sheet and the number of matching lines.
 * @param {Sheet} sheet
 * @param {Question} question
 * @param {number} now the reference time for ages and "today"
 * @returns {Sheet & { chosen: number }}
 */
export function answer(sheet, { search, conditions, by, sort, isDown, hidden, switched }, now) {
  const named = (/** @type {string} */ name) => sheet.columns.find((column) => column.name === name);
  const wanted = search.trim().toLowerCase();
  const has = (/** @type {any} */ value) => !isEmpty(value) && plain(value).toLowerCase().includes(wanted);
  const tests = conditions.map((condition) => ({ at: named(condition[0])?.at ?? -1, test: meets(condition, now) }));
  const lines = sheet.lines.filter(
    ({ values }) => (wanted === "" || values.some(has)) && tests.every(({ at, test }) => test(values[at])),
  );
  const columns = sheet.columns
    .filter(({ name, at }) => at === 0 || !hidden.includes(name))
    .map((column) => ({ ...column, isSummed: column.isSummed !== switched.includes(column.name) }));
  const grouping = by ? named(by) : undefined;
  const found = grouping ? grouped({ columns, lines }, grouping) : { columns, lines };
  const order = sort
    ? [...found.columns, ...(grouping ? [] : sheet.columns)].find(({ name }) => name === sort)
    : undefined;
  return { ...found, lines: order ? sorted(found.lines, order, isDown) : found.lines, chosen: lines.length };
}

/** A natural sort key: order-9 sorts before order-10. @param {any} value */
const alphabetical = (value) =>
  plain(value)
    .toLowerCase()
    .normalize("NFD")
    .replace(/\p{M}/gu, "")
    .replace(/0*(\d+)/g, (_, digits) => `${String(digits.length).padStart(4, "0")}${digits}`);

/** @param {string | number} a @param {string | number} b */
const plainly = (a, b) => Number(a > b) - Number(a < b);

/**
 * Sorts lines by a column. In both directions, values of a mismatched kind follow the others, and empty ones are last.
 * @param {Line[]} lines
 * @param {Column} column
 * @param {boolean} isDown
 */
function sorted(lines, column, isDown) {
  /** @type {[(value: any) => any, (a: any, b: any) => number]} */
  const [keyOf, order] = hasNumbers(column)
    ? [decimalOf, compared]
    : column.kind === "time" || column.kind === "day"
      ? [(value) => (isTime(value) || isDay(value) ? Date.parse(value) : null), plainly]
      : [alphabetical, plainly];
  const keyed = lines.map((line) => {
    const value = line.values[column.at];
    if (isEmpty(value)) return { line, rank: 2, key: "" };
    const key = keyOf(value);
    return key === null ? { line, rank: 1, key: alphabetical(value) } : { line, rank: 0, key };
  });
  keyed.sort((a, b) => a.rank - b.rank || (a.rank === 0 ? order : plainly)(a.key, b.key) * (isDown ? -1 : 1));
  return keyed.map(({ line }) => line);
}

/** A canonical key under which equal values, such as 1.5 and 1.50, are grouped. @param {any} value */
function identity(value) {
  const number = decimalOf(value);
  if (!number) return isEmpty(value) ? "" : plain(value);
  return number.places > 0 ? digitsOf(number).replace(/\.?0*$/, "") : digitsOf(number);
}

/**
 * Groups lines by a column's value, or by day for timestamps, and sums each group.
 * @param {Sheet} sheet @param {Column} by @returns {Sheet}
 */
function grouped({ columns, lines }, by) {
  /** @type {Map<string, { value: any, lines: Line[] }>} */
  const groups = new Map();
  for (const line of lines) {
    const own = line.values[by.at];
    const value = by.kind === "time" && isTime(own) ? dayOf(new Date(own)) : own;
    const group = groups.get(identity(value)) ?? { value, lines: [] };
    groups.set(identity(value), group);
    group.lines.push(line);
  }
  const summed = columns.filter(({ isSummed, at }) => isSummed && at !== by.at);
  const all = [...groups.values()].map(({ value, lines }) => ({
    values: [value, lines.length, ...summed.map(({ at }) => sum(valuesOf(lines, at)))],
  }));
  /** @type {Column} */
  const first = { name: by.name, at: 0, kind: by.kind === "time" ? "day" : by.kind, isSummed: false };
  /** @type {Column[]} */
  const sums = ["Number of rows", ...summed.map(({ name }) => name)].map((name, i) => ({
    name,
    at: i + 1,
    kind: "amount",
    isSummed: true,
  }));
  return { columns: [first, ...sums], lines: sorted(all, first, false) };
}
