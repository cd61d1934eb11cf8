// The comparison operators (tests) of table filters.
import { compared, decimalIn, decimalOf } from "./decimal.js";
import { plain } from "./json.js";
import { isEmpty } from "./kinds.js";
import { dayOf, isDay, isTime } from "./words.js";

/**
 * @typedef {[column: string, test: string, value: string]} Condition
 * @typedef {(wanted: string, now: number) => ((value: any) => boolean) | null} Test null = what is wanted doesn't fit the test
 */

/** @param {any} value */
const lower = (value) => (isEmpty(value) ? "" : plain(value).toLowerCase());

/** Builds a case-insensitive text test. @param {(text: string, wanted: string) => boolean} holds @returns {Test} */
const ofText = (holds) => (wanted) => (value) => holds(lower(value), lower(wanted));

/** @param {(order: number) => boolean} holds @returns {Test} */
const ofNumber = (holds) => (wanted) => {
  const limit = decimalIn(wanted.replace("−", "-").replace(/,(?=\d{3}(\D|$))/g, "")); // accept the display format
  if (!limit) return null;
  return (value) => {
    const number = decimalOf(value);
    return number !== null && holds(compared(number, limit));
  };
};

/** @param {(day: string, wanted: string) => boolean} holds @returns {Test} */
const ofDay = (holds) => (wanted, now) => {
  const step = ["yesterday", "today", "tomorrow"].indexOf(wanted);
  const today = new Date(now);
  const limit =
    step < 0 ? wanted : dayOf(new Date(today.getFullYear(), today.getMonth(), today.getDate() + step - 1, 12));
  if (!isDay(limit)) return null;
  return (value) => (isTime(value) ? holds(dayOf(new Date(value)), limit) : isDay(value) && holds(value, limit));
};

/** @type {Record<string, number>} */
const minutes = { m: 1, h: 60, d: 24 * 60, w: 7 * 24 * 60 };

/** @param {(time: number, limit: number) => boolean} holds @returns {Test} */
const ofAge = (holds) => (wanted, now) => {
  const [, n, unit = ""] = /^(\d+) ?(min|minutes?|h|hours?|d|days?|w|weeks?)$/.exec(wanted) ?? [];
  if (n === undefined) return null;
  const limit = now - Number(n) * (minutes[unit.charAt(0)] ?? 0) * 60_000;
  return (value) => isTime(value) && holds(Date.parse(value), limit);
};

const texts = {
  is: ofText((text, wanted) => text === wanted),
  "is not": ofText((text, wanted) => text !== wanted),
  contains: ofText((text, wanted) => text.includes(wanted)),
};
const numbers = {
  equals: ofNumber((order) => order === 0),
  "is below": ofNumber((order) => order < 0),
  "is above": ofNumber((order) => order > 0),
  "is at most": ofNumber((order) => order <= 0),
  "is at least": ofNumber((order) => order >= 0),
};
const days = {
  "is before": ofDay((day, wanted) => day < wanted),
  "is on": ofDay((day, wanted) => day === wanted),
  "is after": ofDay((day, wanted) => day > wanted),
};
const ages = {
  "is older than": ofAge((time, limit) => time < limit),
  "is newer than": ofAge((time, limit) => time >= limit),
};

/** @type {Map<string, Test>} */
const all = new Map(Object.entries({ ...texts, ...numbers, ...days, ...ages }));

/** The names of the tests that apply to a kind. @param {import("./kinds.js").Kind} kind */
export function testsOf(kind) {
  if (kind === "amount" || kind === "id") return Object.keys(numbers);
  if (kind === "time") return Object.keys({ ...ages, ...days });
  return Object.keys(kind === "day" ? days : texts);
}

/** Whether a condition has a known test and a valid operand. @param {Condition} condition */
export const isValid = ([, test, wanted]) => Boolean(all.get(test)?.(wanted, 0));

/**
 * Compiles a condition to a predicate. An invalid condition matches nothing.
 * @param {Condition} condition @param {number} now
 */
export const meets = ([, test, wanted], now) => all.get(test)?.(wanted, now) ?? (() => false);
