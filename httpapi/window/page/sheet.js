// What a table does with its values: conditions, order, sums and CSV. Nothing here touches the page.
import { clusterTime } from "./clock.js";
import { Exact, plain, told } from "./json.js";
import { dayOf, isTime } from "./words.js";

/**
 * @typedef {{ values: any[], head?: () => import("./dom.js").Child }} Line head: what is shown instead of the first value
 * @typedef {{ names: string[], lines: Line[] }} Sheet
 * @typedef {"number" | "time" | "text"} Kind
 * @typedef {[column: string, test: string, value: string]} Condition
 */

/** @param {any} value */
export const isEmpty = (value) => value === undefined || value === null;
/** @param {any} value */
const isNumber = (value) => typeof value === "number" || value instanceof Exact;

/** @param {any} value */
const numberOf = (value) => Number(plain(value));
/** @param {any} value */
export const textOf = (value) => (isEmpty(value) ? "" : told(value));

/** The kind of each column. @param {Sheet} sheet @returns {Kind[]} */
export const kindsOf = ({ names, lines }) =>
  names.map((_, i) => {
    const values = lines.map((line) => line.values[i]).filter((value) => !isEmpty(value));
    if (values.length === 0) return "text";
    return values.every(isNumber) ? "number" : values.every(isTime) ? "time" : "text";
  });

/** Ages that one can choose, in hours. @type {Record<string, number>} */
export const ages = { "1 hour": 1, "6 hours": 6, "1 day": 24, "2 days": 48, "1 week": 168, "30 days": 720 };

/** @param {any} time @param {string} age */
const beyond = (time, age) => clusterTime() - Date.parse(time) - (ages[age] ?? Number.NaN) * 3_600_000;

/** The tests that a condition can have, by the kind of its column. @type {Record<Kind, Record<string, (value: any, wanted: string) => boolean>>} */
export const tests = {
  text: {
    is: (value, wanted) => textOf(value) === wanted,
    "is not": (value, wanted) => textOf(value) !== wanted,
    contains: (value, wanted) => textOf(value).toLowerCase().includes(wanted.toLowerCase()),
  },
  number: {
    "is below": (value, wanted) => numberOf(value) < Number(wanted),
    "is above": (value, wanted) => numberOf(value) > Number(wanted),
    equals: (value, wanted) => numberOf(value) === Number(wanted),
  },
  time: {
    "is older than": (value, wanted) => beyond(value, wanted) > 0,
    "is newer than": (value, wanted) => beyond(value, wanted) <= 0,
  },
};

/** The lines that meet all conditions. @param {Sheet} sheet @param {Condition[]} conditions @returns {Sheet} */
export function chosen({ names, lines }, conditions) {
  const all = new Map(Object.values(tests).flatMap((some) => Object.entries(some)));
  /** @param {Line} line */
  const meets = ({ values }) =>
    conditions.every(([column, test, wanted]) => all.get(test)?.(values[names.indexOf(column)], wanted));
  return { names, lines: lines.filter(meets) };
}

/** The lines in the order of a column. Empty values come last. @param {Line[]} lines @param {number} i @param {Kind} kind @param {boolean} isDown */
export function sorted(lines, i, kind, isDown) {
  /** @param {any} value */
  const keyOf = (value) => {
    if (kind !== "text") return kind === "time" ? Date.parse(value) : numberOf(value);
    return textOf(value)
      .toLowerCase()
      .replace(/\d+/g, (digits) => digits.padStart(20, "0")); // order-9 before order-10
  };
  const keyed = lines.filter(({ values }) => !isEmpty(values[i])).map((line) => ({ line, key: keyOf(line.values[i]) }));
  keyed.sort((a, b) => (Number(a.key > b.key) - Number(a.key < b.key)) * (isDown ? -1 : 1));
  return [...keyed.map(({ line }) => line), ...lines.filter(({ values }) => isEmpty(values[i]))];
}

/** The sum of a column, without errors of rounding: 0.1 + 0.2 is 0.3. @param {Line[]} lines @param {number} i */
export function sum(lines, i) {
  let [units, places] = [0n, 0];
  for (const { values } of lines) {
    const [, whole, part = "", exponent = "0"] =
      /^(-?\d+)(?:\.(\d+))?(?:e([+-]?\d{1,3}))?$/i.exec(textOf(values[i])) ?? [];
    if (whole === undefined) continue;
    const own = part.length - Number(exponent);
    const both = Math.max(places, own);
    units = units * 10n ** BigInt(both - places) + BigInt(whole + part) * 10n ** BigInt(both - own);
    places = both;
  }
  const digits = String(units < 0n ? -units : units).padStart(places + 1, "0");
  return new Exact(
    `${units < 0n ? "-" : ""}${places > 0 ? `${digits.slice(0, -places)}.${digits.slice(-places)}` : digits}`,
  );
}

/** A line for each value of a column, or for each day of a time, with the sums of the numbers. @param {Sheet} sheet @param {Kind[]} kinds @param {number} by @returns {Sheet} */
export function summed({ names, lines }, kinds, by) {
  /** @type {Map<string, Line[]>} */
  const groups = new Map();
  for (const line of lines) {
    const value = line.values[by];
    const key = kinds[by] === "time" && !isEmpty(value) ? dayOf(new Date(value)) : textOf(value);
    const group = groups.get(key) ?? [];
    groups.set(key, group);
    group.push(line);
  }
  const numbers = names.flatMap((_, i) => (kinds[i] === "number" && i !== by ? [i] : []));
  const all = [...groups].map(([key, group]) => ({
    values: [key, group.length, ...numbers.map((i) => sum(group, i))],
  }));
  return {
    names: [names[by] ?? "", "Number of rows", ...numbers.map((i) => names[i] ?? "")],
    lines: sorted(all, 0, "text", false),
  };
}

/** All values in full. As in `cairn sql -o csv`, no text can become a formula of a spreadsheet. @param {Sheet} sheet */
export function csv({ names, lines }) {
  /** @param {any} value */
  const field = (value) => {
    if (isEmpty(value)) return "";
    if (isNumber(value)) return plain(value);
    const text = plain(value).replace(/(^|[;\t\r\n])(?=[=+\-@\t\r＝＋－＠])/g, "$1'");
    return /[",\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
  };
  return [names, ...lines.map(({ values }) => values)].map((values) => `${values.map(field).join(",")}\n`).join("");
}
