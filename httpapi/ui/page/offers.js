// Suggests table filter conditions for partial input, such as "status is h" or "total > 100".
import { plain } from "./json.js";
import { isEmpty } from "./kinds.js";
import { isValid, testsOf } from "./rowtests.js";
import { valuesOf } from "./sheet.js";
import { shortened } from "./words.js";

/**
 * @typedef {import("./rowtests.js").Condition} Condition
 * @typedef {import("./sheet.js").Column} Column
 * @typedef {{ text: string, condition?: Condition, hint?: string }} Offer Without a condition it is the beginning of one.
 */

const few = 30; // maximum distinct values suggested per column
const ages = ["1 hour", "6 hours", "1 day", "2 days", "1 week", "30 days"];

/**
 * Operator shorthands. Each maps to the first listed test that the column supports.
 * @type {Record<string, string[]>}
 */
const signs = {
  "<=": ["is at most"],
  ">=": ["is at least"],
  "!=": ["is not"],
  "<": ["is below", "is before"],
  ">": ["is above", "is after"],
  "==": ["equals", "is on", "is"],
  "=": ["equals", "is on", "is"],
  is: ["equals", "is on", "is"],
};

/** @param {Condition} condition */
export const inWords = ([column, test, value]) => `${column} ${test} ${shortened(value, 60) || "empty"}`;

/** @param {Condition} condition @returns {Offer} */
const offer = (condition) => ({ text: inWords(condition), condition });

/** The values of a low-cardinality column, most frequent first. @param {any[]} values */
function frequent(values) {
  /** @type {Map<string, { text: string, n: number }>} */
  const counts = new Map();
  for (const value of values) {
    const text = isEmpty(value) ? "" : plain(value);
    const known = counts.get(text.toLowerCase()) ?? { text, n: 0 };
    known.n++;
    if (counts.set(text.toLowerCase(), known).size > few) return [];
  }
  return [...counts.values()].sort((a, b) => b.n - a.n).map(({ text }) => text);
}

/** The default suggestions for a column. @param {Column} column @param {any[]} values @returns {Condition[]} */
function usual({ name, kind, at }, values) {
  /** @param {string} test @param {string[]} wanted @returns {Condition[]} */
  const each = (test, wanted) => wanted.map((value) => [name, test, value]);
  const blank = values.some(isEmpty) ? [...each("is", [""]), ...each("is not", [""])] : [];
  if (kind === "day") return [...testsOf(kind).flatMap((test) => each(test, ["today"])), ...blank];
  if (kind === "time")
    return [
      ...each("is older than", ages),
      ...each("is newer than", ages),
      ...each("is on", ["today", "yesterday"]),
      ...blank,
    ];
  if (kind === "amount") return [...each("is below", ["0"]), ...each("is above", ["0"]), ...blank];
  const some = at > 0 && (kind === "text" || kind === "state") ? frequent(values).filter(Boolean) : [];
  return [...each("is", some), ...blank, ...each("is not", some)];
}

/**
 * Parses the text after a column name into candidate conditions.
 * @param {Column} column @param {string} rest @returns {Condition[]}
 */
function spelled({ name, kind }, rest) {
  const tests = testsOf(kind);
  /** @type {[string, string | undefined][]} */
  const forms = tests.flatMap((test) => [
    [`${test} `, test],
    [`${test.replace(/^is /, "")} `, test],
  ]);
  for (const [sign, meant] of Object.entries(signs))
    forms.push([sign === "is" ? "is " : sign, meant.find((test) => tests.includes(test))]);
  const [form, test] =
    forms.sort((a, b) => b[0].length - a[0].length).find(([form]) => `${rest.toLowerCase()} `.startsWith(form)) ?? [];
  const value = rest.slice(form?.length ?? 0).trim();
  /** @type {Condition[]} */
  const all = (form === undefined ? tests : test ? [test] : []).map((one) => [name, one, value]);
  return value === "" ? [] : all.filter(isValid);
}

/** @type {Partial<Record<import("./kinds.js").Kind, string>>} */
const hints = {
  amount: "a number",
  id: "a number",
  day: "a day, such as 2026-12-21",
  time: "a day, such as 2026-12-21",
};

/** @param {import("./sheet.js").Sheet} sheet @param {string} typed @returns {Offer[]} the best first */
export function offers({ columns, lines }, typed) {
  const text = typed.trim().replace(/\s*([<>!=]=?)\s*/, " $1");
  const lower = text.toLowerCase();
  const fits = (/** @type {Offer} */ one) => lower.split(/\s+/).every((word) => one.text.toLowerCase().includes(word));
  const usualOf = (/** @type {Column} */ one) => usual(one, valuesOf(lines, one.at)).map(offer);
  const column = columns
    .toSorted((a, b) => b.name.length - a.name.length)
    .find(({ name }) => `${lower} `.startsWith(`${name.toLowerCase()} `));
  if (!column) {
    const names = columns.map(({ name }) => ({ text: `${name} ` }));
    return text === "" ? names : [...names, ...columns.flatMap(usualOf)].filter(fits);
  }
  const begun = testsOf(column.kind).map((test) => ({
    text: `${column.name} ${test} `,
    hint: test.endsWith("than") ? "an age, such as 3 days" : (hints[column.kind] ?? "a text"),
  }));
  const ready = usualOf(column).filter(fits);
  const own = spelled(column, text.slice(column.name.length).trim()).map(offer);
  // "status is h" completes to "status is held", but "age is above 1" must not become "age is above 10".
  const isText = testsOf(column.kind).includes("contains");
  const same = ready.filter((one) => one.text.toLowerCase() === lower);
  const all = [...same, ...(isText ? [...ready, ...own] : [...own, ...ready]), ...begun.filter(fits)];
  return all.filter((one, i) => all.findIndex((other) => other.text.toLowerCase() === one.text.toLowerCase()) === i);
}
