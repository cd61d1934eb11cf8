// Conditions of a table that one chooses: a column, a test and a value.
import { h, show } from "./dom.js";
import { ages, tests, textOf } from "./sheet.js";
import { number, shortened } from "./words.js";

/** @typedef {import("./sheet.js").Condition} Condition */

const few = 30; // so many different values of a column are offered as a list

/** The conditions in an address. Those that can't be read are left out, and so not shown either. @param {string | null} text @returns {Condition[]} */
export function conditionsIn(text) {
  try {
    return JSON.parse(text ?? "[]").filter(
      (/** @type {any} */ one) =>
        Array.isArray(one) && one.length === 3 && one.every((part) => typeof part === "string"),
    );
  } catch {
    return [];
  }
}

/**
 * A list that adds a condition. The usual ones take one choice: a value of a column that has few, or an age. For the others
 * a field opens.
 * @param {import("./sheet.js").Sheet} sheet
 * @param {import("./sheet.js").Kind[]} kinds
 * @param {(condition: Condition) => void} add
 */
export function chooser({ names, lines }, kinds, add) {
  /** @type {{ column: string, test: string, value?: string }[]} */
  const offers = [];
  /** @param {string} column @param {string} test @param {string} [value] @param {string} [rest] */
  function offer(column, test, value, rest = "") {
    offers.push(value === undefined ? { column, test } : { column, test, value });
    const shown = value === undefined ? "…" : shortened(value, 60) || "empty";
    return h("option", { value: offers.length - 1 }, `${column} ${test} ${shown}${rest}`);
  }
  const groups = names.map((column, i) => {
    const kind = kinds[i] ?? "text";
    const all = Object.keys(tests[kind]);
    if (kind === "time")
      return h(
        "optgroup",
        { label: column },
        all.map((test) => Object.keys(ages).map((age) => offer(column, test, age))),
      );
    /** @type {Map<string, number>} */
    const counts = new Map();
    for (const { values } of kind === "text" && i > 0 ? lines : []) {
      counts.set(textOf(values[i]), (counts.get(textOf(values[i])) ?? 0) + 1);
      if (counts.size > few) break;
    }
    const values = counts.size > few ? [] : [...counts].sort((a, b) => b[1] - a[1]);
    return h(
      "optgroup",
      { label: column },
      values.map(([value, n]) => offer(column, "is", value, ` (${number(n)})`)),
      all.map((test) => offer(column, test)),
    );
  });
  const select = h(
    "select",
    { "aria-label": "Only rows where", change: pick },
    h("option", { value: "" }, "Only rows where …"),
    groups,
  );
  const form = h("form", { class: "buttons" });
  return [select, form];

  function pick() {
    const picked = select.value === "" ? undefined : offers[Number(select.value)];
    select.value = "";
    show(form);
    if (!picked) return;
    const { column, test, value } = picked;
    if (value !== undefined) return add([column, test, value]);
    const isNumber = Object.hasOwn(tests.number, test);
    const field = h("input", {
      type: isNumber ? "number" : "text",
      step: isNumber && "any",
      required: isNumber,
      autocomplete: "off",
    });
    show(form, h("label", null, `${column} ${test} `, field), h("button", null, "Add"));
    form.onsubmit = (event) => {
      event.preventDefault();
      add([column, test, field.value]);
      select.focus();
      show(form);
    };
    field.focus();
  }
}

/** A condition that is in force. A press removes it. @param {Condition} condition @param {() => void} remove */
export function chip([column, test, value], remove) {
  const text = `${column} ${test} ${shortened(value, 60) || "empty"}`;
  return h(
    "button",
    { type: "button", class: "chip", "aria-label": `Remove: ${text}`, click: remove },
    h("bdi", null, text),
    " ×",
  );
}
