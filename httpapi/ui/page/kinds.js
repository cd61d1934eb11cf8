// Infers a field's kind (amount, ID, time, date, status or text) from its name and values. The kind determines
// formatting and the available table operations. It never changes a value.

import { decimalOf } from "./decimal.js";
import { isNumber, isObject, write } from "./json.js";
import { isDay, isTime } from "./words.js";

/** @typedef {"state" | "time" | "day" | "amount" | "text" | "id" | "nested"} Kind */

/** Kinds in display order, most informative first. @type {Kind[]} */
const telling = ["state", "time", "day", "amount", "text", "id", "nested"];

/** @param {string} words */
const setOf = (words) => new Set(words.split(" "));

const ofStates = setOf("status state step stage phase outcome");
const ofIDs = setOf(
  "id no nr number code key ref reference barcode ean gtin isbn imei iban sku serial tracking pin zip postcode phone year " +
    "position version customer account order invoice ticket user member room",
);
const ofAmounts = setOf(
  "amount balance cents cost count credit debit due fee left paid points price qty quantity revenue rows stock sum total weight",
);
/** Names of quantities that are not meaningful to sum. */
const ofMeasures = setOf(
  "age average avg mean median min max rate ratio percent pct rating score priority level temperature lat latitude lon lng longitude",
);

/** Splits a camelCase or snake_case name into lower-case words. @param {string} name */
const wordsOf = (name) => (name.match(/[A-Z]?[a-z]+|[A-Z]+(?![a-z])/g) ?? []).map((word) => word.toLowerCase());

/** @param {any} value */
export const isEmpty = (value) => value === undefined || value === null;

/**
 * Integers are IDs if the field name suggests it or, for a neutral name, if all have the same length of at least four
 * digits.
 * @param {string} name @param {any[]} numbers
 */
function areIDs(name, numbers) {
  const [words, texts] = [wordsOf(name), numbers.map(write)];
  if (!texts.every((text) => /^\d+$/.test(text))) return false;
  if (ofIDs.has(words.at(-1) ?? "")) return true;
  if (words.some((word) => ofAmounts.has(word) || ofMeasures.has(word))) return false;
  return texts.every((text) => text.length >= 4 && text.length === texts[0]?.length);
}

/**
 * Infers the kind of the majority, so that one "n/a" does not turn amounts into text.
 * @param {string} name @param {any[]} all @returns {Kind}
 */
export function kindOf(name, all) {
  const values = all.filter((value) => !isEmpty(value) && value !== "");
  /** @param {(value: any) => any} test */
  const areMost = (test) => values.length > 0 && 2 * values.filter(test).length >= values.length;
  if (areMost(decimalOf)) return areIDs(name, values.filter(isNumber)) ? "id" : "amount";
  if (areMost(isTime)) return "time";
  if (areMost(isDay)) return "day";
  if (areMost((value) => isObject(value) || Array.isArray(value))) return "nested";
  const isShort = (/** @type {any} */ value) => typeof value === "string" && value.length <= 40;
  return ofStates.has(wordsOf(name).at(-1) ?? "") && values.length > 0 && values.every(isShort) ? "state" : "text";
}

/** Whether a table sums a column by default. @param {string} name @param {Kind} kind */
export const addsUp = (name, kind) => kind === "amount" && !wordsOf(name).some((word) => ofMeasures.has(word));

/**
 * Sorts fields stably by kind, most informative first.
 * @template {{ kind: Kind }} T
 * @param {T[]} members
 */
export const ranked = (members) => members.toSorted((a, b) => telling.indexOf(a.kind) - telling.indexOf(b.kind));
