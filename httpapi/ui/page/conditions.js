// The input that adds a filter condition to a table, and the chips that show the active conditions.
import { Choices } from "./choices.js";
import { h } from "./dom.js";
import { inWords, offers } from "./offers.js";
import { meets } from "./rowtests.js";
import { valuesOf } from "./sheet.js";
import { number } from "./words.js";

/** @typedef {import("./rowtests.js").Condition} Condition @typedef {import("./offers.js").Offer} Offer */

const most = 40; // maximum number of suggestions

/**
 * Returns an input in which the user types a condition or builds it from suggestions. Only Enter or a click adds the
 * condition.
 * @param {() => import("./sheet.js").Sheet} left returns the rows that match the active conditions
 * @param {() => number} now
 * @param {(condition: Condition) => void} add
 */
export function chooser(left, now, add) {
  const field = h("input", {
    "aria-label": "Only rows where",
    placeholder: "Only rows where …",
    autocomplete: "off",
    spellcheck: "false",
    autocapitalize: "off",
    input: look,
    click: look,
    keydown: (/** @type {KeyboardEvent} */ { key }) => key === "ArrowDown" && !choices.chosen && setTimeout(look),
  });
  /** @type {Choices<Offer>} */
  const choices = new Choices(field, { id: "conditions", label: "Conditions", line, pick });
  return h("form", { class: "chooser", submit }, field, choices.list);

  function look() {
    const sheet = left();
    /** @param {Condition} condition */
    const rows = (condition) =>
      valuesOf(sheet.lines, sheet.columns.find(({ name }) => name === condition[0])?.at ?? 0).filter(
        meets(condition, now()),
      );
    const found = offers(sheet, field.value)
      .slice(0, field.value.trim() === "" ? undefined : most)
      .map((one) => (one.condition ? { ...one, hint: number(rows(one.condition).length) } : one));
    choices.offer(found.length > 0 ? found : [{ text: "", hint: "No matching condition. Start with a column name." }]);
  }

  /** @param {Offer} offer */
  function line({ text, condition, hint }) {
    return [h("bdi", null, text, !condition && text && "…"), " ", h("small", null, hint)];
  }

  /** @param {Offer} offer */
  function pick({ text, condition }) {
    field.value = condition ? "" : text;
    if (!condition) return look();
    choices.offer([]);
    add(condition);
  }

  /** @param {SubmitEvent} event */
  function submit(event) {
    event.preventDefault();
    if (choices.chosen?.text) pick(choices.chosen);
    else look();
  }
}

/** Renders an active condition as a button that removes it. @param {Condition} condition @param {() => void} remove */
export function chip(condition, remove) {
  const text = inWords(condition);
  return h(
    "button",
    { type: "button", class: "chip", "aria-label": `Remove: ${text}`, click: remove },
    h("bdi", null, text),
    " ×",
  );
}
