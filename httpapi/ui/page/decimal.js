// Exact arithmetic for the numbers of JSON, on BigInt. The page has no build step, so it can't import a library for this.
// test/decimal.test.js compares each function with big.js.

import { Exact, isNumber, write } from "./json.js";

/** @typedef {{ units: bigint, places: number }} Decimal 12.40 has 1240 units and 2 places. */

/** Exponents are limited to four digits, because longer ones take minutes to expand. Those are treated as text. */
const form = /^([+-]?\d+)(?:\.(\d+))?(?:e([+-]?\d{1,4}))?$/i;

/** @param {string} text @returns {Decimal | null} null if the text is not a number */
export function decimalIn(text) {
  const [, whole, part = "", exponent = "0"] = form.exec(text) ?? [];
  if (whole === undefined) return null;
  const number = { units: BigInt(whole + part), places: part.length - Number(exponent) };
  return number.places < 0 ? widened(number, 0) : number;
}

/** @param {any} value of JSON @returns {Decimal | null} null if the value is not a number */
export const decimalOf = (value) => (isNumber(value) ? decimalIn(write(value)) : null);

/** Rescales to at least `least` decimal places. @param {Decimal} number @param {number} least @returns {Decimal} */
export const widened = (number, least) =>
  number.places >= least ? number : { units: number.units * 10n ** BigInt(least - number.places), places: least };

/** @param {Decimal} a @param {Decimal} b @returns {Decimal} */
export const plus = (a, b) => ({
  units: widened(a, b.places).units + widened(b, a.places).units,
  places: Math.max(a.places, b.places),
});

/** @param {Decimal} a @param {Decimal} b */
export const minus = (a, b) => plus(a, { units: -b.units, places: b.places });

/** -1 if a is less than b, 0 if they are equal, and otherwise 1. @param {Decimal} a @param {Decimal} b */
export function compared(a, b) {
  const { units } = minus(a, b);
  return Number(units > 0n) - Number(units < 0n);
}

/** Formats a number in plain notation, without an exponent. @param {Decimal} number */
export function digitsOf({ units, places }) {
  const digits = String(units < 0n ? -units : units).padStart(places + 1, "0");
  const point = digits.length - places;
  return `${units < 0n ? "-" : ""}${digits.slice(0, point)}${places > 0 ? "." : ""}${digits.slice(point)}`;
}

/** The sum of those values that are numbers. @param {any[]} values */
export function sum(values) {
  const numbers = values.map(decimalOf).filter((number) => number !== null);
  return new Exact(digitsOf(numbers.reduce(plus, { units: 0n, places: 0 })));
}
