// A history in the style of a bank statement: one line per event, with the running value of a tracked numeric field.

import { changed } from "./address.js";
import { amount, change, isAsLarge, places } from "./amount.js";
import { numbers, valueAt } from "./column.js";
import { h, mark, show } from "./dom.js";
import { summary } from "./eventlist.js";
import { dotted, isObject } from "./json.js";
import { number, when, zone } from "./words.js";

/** @typedef {import("./steps.js").Step} Step @typedef {import("./address.js").Place} Place */

/**
 * Returns the JSON pointer of the tracked field: the one in the URL, or else a row's most informative number. Plain
 * streams have no default, because the difference between the amounts of two events is meaningless.
 * @param {Step[]} steps
 * @param {Place} place
 * @param {boolean} isRow
 */
export const followed = (steps, place, isRow) => place.query.get("plot") ?? (isRow ? (numbers(steps)[0] ?? "") : "");

const few = 10; // number of lines shown until the user expands the history

export class Statement {
  #table = h("table");
  #all = h("button", { type: "button", class: "quiet expands", click: () => this.#unfold() });
  #extent = h("span", { class: "while-folded" });
  #omits = h("span");
  element = h(
    "div",
    { class: "past-of folded", hidden: true },
    h("h2", null, "History"),
    h("p", { class: "note" }, this.#extent, this.#omits),
    this.#table,
    this.#all,
  );

  /**
   * @param {import("./steps.js").Steps} found
   * @param {Place} place
   * @param {string} pointer of the tracked field; "" = none
   * @param {(pointer: string) => void} choose receives the field that the user selects
   */
  write(found, place, pointer, choose) {
    statement(this.#table, found, place, pointer, choose);
    for (const line of [...(this.#table.tBodies[0]?.rows ?? [])].slice(few))
      line.classList.toggle("further-down", !line.matches(".rest"));
    const n = found.steps.length;
    this.#all.textContent = found.earlier ? `The last ${number(n)} events` : `All ${number(n)} events`;
    show(
      this.#extent,
      n > few && `Showing the newest ${few} of ${found.earlier ? "at least " : ""}${number(n)} events. `,
    );
    show(this.#omits, found.omits);
    this.#all.hidden = n <= few;
    if (place.query.has("all")) this.#unfold();
  }

  /** Highlights the selected event and marks the later ones. @param {number} position */
  mark(position) {
    mark(this.#table, position);
    for (const link of this.#table.querySelectorAll("[data-position]"))
      link.closest("tr")?.classList.toggle("afterwards", Number(link.getAttribute("data-position")) > position);
    if (this.#table.querySelector(".further-down [aria-current]")) this.#unfold();
  }

  #unfold() {
    const hasFocus = document.activeElement === this.#all;
    this.element.classList.remove("folded");
    if (hasFocus) this.#table.querySelector(".further-down")?.querySelector("a")?.focus();
  }
}

/**
 * @param {HTMLTableElement} table
 * @param {import("./steps.js").Steps} found
 * @param {Place} place
 * @param {string} pointer of the tracked field; "" = none
 * @param {(pointer: string) => void} choose receives the field that the user selects
 */
function statement(table, { steps, earlier, deleted }, place, pointer, choose) {
  const values = steps.map((step) => valueAt(step.state, pointer));
  const digits = places(values);
  const isMixed = steps.some(({ stream }) => stream !== steps[0]?.stream);
  const hasBy = steps.some((step) => who(step));
  table.className = ["statement", pointer && "counting", hasBy && "signed"].filter(Boolean).join(" ");
  const lines = steps.map((step, i) => {
    const difference = pointer ? changeAt(steps, i, pointer, digits) : "";
    return h(
      "tr",
      null,
      h("td", null, h("time", { datetime: step.time }, when(step.time))),
      h(
        "th",
        { scope: "row" },
        h(
          "a",
          {
            href: changed(place, { at: step.position, with: null, time: null, position: null }),
            "data-position": step.position,
          },
          h("bdi", null, step.type),
        ),
        isMixed && [" ", h("bdi", { class: "mono" }, step.stream)],
      ),
      h("td", { class: "data" }, data(step, difference)),
      hasBy && h("td", { class: "by" }, h("bdi", null, who(step))),
      pointer && [
        h("td", { class: `change ${difference.startsWith("+") ? "up" : ""}` }, difference),
        h("td", { class: "value" }, step.ended ? h("i", null, "deleted") : amount(values[i], digits)),
      ],
      h(
        "td",
        { class: "compare" },
        h(
          "a",
          {
            href: changed(place, { at: step.position, with: "now", time: null, position: null }),
            title: "Compare with now",
            "aria-label": "Compare with now",
          },
          "⇄",
        ),
      ),
    );
  });
  const before = changed(place, { at: (steps[0]?.position ?? 1) - 1, with: null, time: null, position: null });
  const rest = earlier
    ? [
        "There are more. ",
        h("a", { href: before }, "Earlier events"),
        !place.query.has("all") && [" or ", h("a", { href: changed(place, { all: "true" }) }, "up to 10,000 at once")],
      ]
    : deleted;
  show(
    table,
    h("caption", { class: "hidden" }, "History, the newest event first"),
    h("thead", null, head(steps, pointer, hasBy, choose)),
    h("tbody", { click: follow }, lines.reverse(), rest && h("tr", { class: "rest" }, h("td", null, rest))),
  );
}

/** @param {Step[]} steps @param {string} pointer @param {boolean} hasBy @param {(pointer: string) => void} choose */
function head(steps, pointer, hasBy, choose) {
  const all = numbers(steps);
  if (pointer && !all.includes(pointer)) all.unshift(pointer);
  const select = h("select", { "aria-label": "Tracked field", change: () => choose(select.value) });
  select.append(...all.map((one) => h("option", { value: one }, dotted(one))));
  select.value = pointer;
  const names = [`Time, ${zone()}`, "Event", "Data", hasBy && "By", pointer && "Change"].filter(
    (name) => typeof name === "string" && name,
  );
  return h(
    "tr",
    null,
    names.map((name) => h("th", { scope: "col", class: String(name).toLowerCase().split(",")[0] }, name)),
    pointer && h("th", { scope: "col", class: "value" }, select),
  );
}

/**
 * Returns the amount by which a step changed the tracked field.
 * @param {Step[]} steps
 * @param {number} i
 * @param {string} pointer
 * @param {number} digits
 */
function changeAt(steps, i, pointer, digits) {
  const step = steps[i];
  const before =
    step?.before === undefined ? valueAt(steps[i - 1]?.state, pointer) : (valueAt(step.before, pointer) ?? 0);
  return change(before, valueAt(step?.state, pointer), digits);
}

/**
 * Renders the tracked field as a headline, with its last change up to a step.
 * @param {Step[]} steps
 * @param {Step} step
 * @param {string} pointer
 */
export function headline(steps, step, pointer) {
  const digits = places(steps.map(({ state }) => valueAt(state, pointer)));
  const value = pointer && amount(valueAt(step.state, pointer), digits);
  if (!value) return null;
  const i = steps.findLastIndex(({ position }, j) => position <= step.position && changeAt(steps, j, pointer, digits));
  const last = steps[i];
  return [
    h("bdi", null, dotted(pointer)),
    " ",
    h("strong", null, value),
    last && [
      " ",
      h(
        "span",
        { class: "note" },
        `${changeAt(steps, i, pointer, digits)} at ${when(last.time)}`,
        who(last) && [" by ", h("bdi", null, who(last))],
      ),
    ],
  ];
}

/** Returns the author of an event: its token, or else the service or user in its metadata. @param {Step} step */
const who = ({ by, event }) => String(by ?? event?.meta?.service ?? event?.meta?.user ?? "");

/**
 * Summarizes an event's data, omitting the amount already shown in the Change column.
 * @param {Step} step
 * @param {string} difference
 */
function data({ event }, difference) {
  if (!event) return null;
  if (!difference || !isObject(event.data)) return summary(event);
  const rest = Object.entries(event.data).filter(([, value]) => !isAsLarge(value, difference));
  return summary({ ...event, data: Object.fromEntries(rest) });
}

/** Treats a click anywhere on a line as a click on its event link. @param {MouseEvent} event */
function follow({ target }) {
  if (!(target instanceof Element) || target.closest("a") || String(getSelection())) return;
  target.closest("tr")?.querySelector("a")?.click();
}
