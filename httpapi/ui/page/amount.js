// Formats amounts with full precision and thousands separators.

import { decimalOf, digitsOf, minus, widened } from "./decimal.js";
import { write } from "./json.js";

const longest = 80; // digits; a number such as 1e300 keeps its exponent

/**
 * Formats fractions with at least two decimal places, so that money looks the same alone and in a column.
 * @param {import("./decimal.js").Decimal} number
 * @param {number} places
 */
function written(number, places) {
  const hasFraction = places > 0 || number.places > 0;
  const digits = digitsOf(widened(number, hasFraction ? Math.max(places, 2) : 0));
  return digits.replace(/\d+/, (whole) => whole.replace(/\B(?=(\d{3})+$)/g, ",")).replace("-", "−");
}

/**
 * Formats a number without rounding: 6191.1 becomes 6,191.10. Returns "" for other values.
 * @param {any} value @param {number} [places]
 */
export function amount(value, places = 0) {
  const number = decimalOf(value);
  if (!number) return "";
  return digitsOf(number).length > longest ? write(value) : written(number, places);
}

/**
 * Formats the signed difference of two numbers. Returns "" if they are equal or either is not a number.
 * @param {any} before
 * @param {any} after
 * @param {number} places
 */
export function change(before, after, places) {
  const [old, now] = [decimalOf(before), decimalOf(after)];
  const difference = old && now && minus(now, old);
  if (!difference || difference.units === 0n) return "";
  return `${difference.units > 0n ? "+" : ""}${written(difference, places)}`;
}

/** Strips the sign, thousands separators and trailing decimal zeros. @param {string} text */
const bare = (text) =>
  text
    .replace(/[+−,]/g, "")
    .replace(/(\.\d*?)0+$/, "$1")
    .replace(/\.$/, "");

/** Whether a value and a change have equal magnitude. @param {any} value @param {string} change */
export const isAsLarge = (value, change) => change !== "" && bare(amount(value)) === bare(change);

/** The number of decimal places that aligns a column's decimal points. @param {any[]} values */
export const places = (values) =>
  values
    .map((value) => decimalOf(value)?.places ?? 0)
    .filter((n) => n <= 4) // longer fractions do not widen the column
    .reduce((a, b) => Math.max(a, b), 0);
