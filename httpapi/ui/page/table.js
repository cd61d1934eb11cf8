// An interactive table with search, filters, sorting, sums and CSV export. Its settings (a Question) are stored in the
// URL.
import { here, note } from "./address.js";
import { isPosition } from "./asof.js";
import { warnings } from "./badge.js";
import { clusterTime } from "./clock.js";
import { chip, chooser } from "./conditions.js";
import { csv } from "./csv.js";
import { decimalOf } from "./decimal.js";
import { h, show } from "./dom.js";
import { grid } from "./grid.js";
import { keepsDigits } from "./json.js";
import { isEmpty } from "./kinds.js";
import { menu } from "./menu.js";
import { answer, hasNumbers, valuesOf } from "./sheet.js";
import { saves } from "./value.js";
import { count, number } from "./words.js";

/** @typedef {import("./sheet.js").Sheet} Sheet @typedef {import("./sheet.js").Question} Question */

const first = 100; // number of rows shown initially
const further = 1000; // rows that More adds

/** Parses a JSON array from a URL parameter. Invalid input yields an empty array. @param {string | null} text @returns {any[]} */
function listIn(text) {
  try {
    return [...JSON.parse(text ?? "[]")];
  } catch {
    return [];
  }
}

/** @param {URLSearchParams} query @returns {Question} */
const questionIn = (query) => ({
  search: query.get("search") ?? "",
  conditions: listIn(query.get("if")).filter(
    (one) => Array.isArray(one) && one.length === 3 && one.every((part) => typeof part === "string"),
  ),
  by: query.get("by") ?? "",
  sort: query.get("sort") ?? "",
  isDown: query.has("down"),
  hidden: listIn(query.get("hide")),
  switched: listIn(query.get("sums")),
});

/** @param {Question} question */
function queryOf({ search, conditions, by, sort, isDown, hidden, switched }) {
  const list = (/** @type {any[]} */ all) => (all.length > 0 ? JSON.stringify(all) : null);
  const order = { sort: sort || null, down: sort && isDown ? "true" : null };
  return {
    search: search || null,
    if: list(conditions),
    by: by || null,
    ...order,
    hide: list(hidden),
    sums: list(switched),
  };
}

/** Removes the table settings from the URL, for use when the columns change. */
export const forgetQuestion = () => note(queryOf(questionIn(new URLSearchParams())));

/**
 * Returns the list with the name added if it was absent, or removed if it was present.
 * @param {string[]} names
 * @param {string} name
 */
const toggled = (names, name) => (names.includes(name) ? names.filter((one) => one !== name) : [...names, name]);

export class Table {
  #question = questionIn(here().query);
  /** @type {Sheet} */
  #sheet = { columns: [], lines: [] };
  #shown = first;
  #total = "";

  /**
   * @param {string} name of the table, and of its file
   * @param {AbortSignal} signal aborts when the table is removed
   * @param {{ past?: string, tool?: Element, remark?: Element, searched?: () => void }} [more] past: the as-of moment;
   *   searched: called when the search text changes; tool: an extra toolbar control; remark: shown next to the row count
   */
  constructor(name, signal, { past = "", tool, remark, searched } = {}) {
    this.past = isPosition(past) ? "" : past; // a position has no time, so ages refer to now
    const search = h("input", {
      type: "search",
      "aria-label": "Search the rows",
      placeholder: "Search the rows",
      autocomplete: "off",
      spellcheck: "false",
      input: () => {
        this.#ask({ search: search.value });
        searched?.();
      },
    });
    search.value = this.#question.search;
    this.chooser = chooser(
      () => ({ ...this.#sheet, lines: this.#answer({ by: "", sort: "" }).lines }),
      () => this.#now,
      (condition) => this.#ask({ conditions: [...this.#question.conditions, condition] }),
    );
    this.by = h("select", { "aria-label": "Sum by", change: () => this.#ask({ by: this.by.value }) });
    this.columns = menu("Columns");
    this.status = h("span", { role: "status", class: "counted" });
    this.chips = h("span", { class: "buttons" });
    this.notes = h("div");
    this.place = h("div", { class: "scrolls", role: "group", "aria-label": `Table of ${name}`, tabindex: 0 });
    this.more = h("button", { type: "button", class: "further", click: () => this.#showMore() });
    const moment = isPosition(past) ? past : `${past.slice(0, 19).replaceAll(":", "")}Z`;
    const file = `${name}${past && `-as-of-${moment}`}.csv`;
    const save = saves(() => csv(this.#answer()), file, "CSV");
    this.element = h(
      "div",
      { class: "table" },
      h(
        "div",
        { class: "tools" },
        search,
        this.chooser,
        h("div", { class: "buttons" }, this.by, this.columns.element, tool, save),
      ),
      h("div", { class: "asked" }, this.status, this.chips, remark),
      this.notes,
      this.place,
      this.more,
    );
    addEventListener("beforeprint", () => this.#draw(true), { signal });
    addEventListener("afterprint", () => this.#draw(), { signal });
  }

  /** Replaces the rows and keeps the table settings. @param {Sheet} sheet @param {string} [total] such as "151 rows", if the sheet is only a part */
  show(sheet, total = "") {
    this.#total = total;
    const isOther = JSON.stringify(sheet.columns) !== JSON.stringify(this.#sheet.columns);
    this.#sheet = sheet;
    if (isOther) this.#offerColumns();
    this.#draw();
  }

  /** Whether the rows contain the focus or a selection, and so must not move. */
  get isRead() {
    const selection = getSelection();
    const isSelected = selection !== null && !selection.isCollapsed && this.place.contains(selection.anchorNode);
    return isSelected || this.place.querySelector("tbody:focus-within") !== null;
  }

  get search() {
    return this.#question.search.trim();
  }

  get #now() {
    return this.past ? Date.parse(this.past) : clusterTime();
  }

  /** @param {Partial<Question>} [changes] */
  #answer(changes) {
    return answer(this.#sheet, { ...this.#question, ...changes }, this.#now);
  }

  /** @param {Partial<Question>} changes */
  #ask(changes) {
    this.#question = { ...this.#question, ...changes };
    this.#shown = first;
    note(queryOf(this.#question));
    this.#draw();
  }

  #offerColumns() {
    const { columns } = this.#sheet;
    const options = columns.map(({ name, kind }) =>
      h(
        "option",
        { value: name, selected: name === this.#question.by },
        `Sum by ${kind === "time" ? "day of " : ""}${name}`,
      ),
    );
    show(this.by, h("option", { value: "" }, "Sum by …"), options);
    /** @param {"hidden" | "switched"} list @param {string} name @param {boolean} usually @param {string} label */
    const box = (list, name, usually, label) =>
      h("input", {
        type: "checkbox",
        "aria-label": label,
        checked: usually !== this.#question[list].includes(name),
        change: () => this.#ask({ [list]: toggled(this.#question[list], name) }),
      });
    const lines = columns.slice(1).map((column) => {
      const { name, isSummed } = column;
      return h(
        "p",
        { class: "column" },
        h("label", null, box("hidden", name, true, `Show ${name}`), h("bdi", null, name)),
        hasNumbers(column) && h("label", { class: "note" }, box("switched", name, isSummed, `Sum ${name}`), "Sum"),
      );
    });
    show(this.columns.panel, lines.length > 0 ? lines : h("p", { class: "note" }, "There are no other columns."));
  }

  #showMore() {
    const next = this.#shown;
    this.#shown += further;
    this.#draw();
    const row = this.place.querySelectorAll("tbody tr")[next];
    if (!(row instanceof HTMLElement)) return;
    row.tabIndex = -1;
    row.focus({ preventScroll: true });
  }

  /** @param {import("./rowtests.js").Condition} condition */
  #remove(condition) {
    this.#ask({ conditions: this.#question.conditions.filter((one) => one !== condition) });
    this.chooser.querySelector("input")?.focus();
  }

  #draw(isPrinted = false) {
    const { search, conditions, sort, isDown, hidden, by } = this.#question;
    const found = this.#answer();
    const all = this.#total || count(this.#sheet.lines.length, "row");
    const counted = conditions.length > 0 || search || this.#total ? `${number(found.chosen)} of ${all}` : all;
    if (this.status.textContent !== counted) this.status.textContent = counted;
    show(
      this.chips,
      conditions.map((condition) => chip(condition, () => this.#remove(condition))),
    );
    show(this.columns.button, hidden.length > 0 ? `Columns, ${hidden.length} hidden` : "Columns");
    show(this.notes, warnings([!keepsDigits && tooOld, ...(by ? this.#leftOut() : [])]));
    const choose = (/** @type {string} */ name) => this.#ask({ sort: name, isDown: sort === name && !isDown });
    const size = isPrinted ? { room: Number.POSITIVE_INFINITY } : { shown: this.#shown };
    const heads = () => [...this.place.querySelectorAll("thead button")].filter((one) => one instanceof HTMLElement);
    const focused = heads().findIndex((head) => head.matches(":focus"));
    show(this.place, grid(found, { order: { sort, isDown, choose }, past: this.past, ...size }));
    heads()[focused]?.focus({ preventScroll: true });
    this.more.hidden = found.lines.length <= this.#shown;
    this.more.textContent = `More: showing ${number(this.#shown)} of ${number(found.lines.length)}`;
  }

  /** Returns warnings about non-numeric values that the grouped sums exclude. */
  #leftOut() {
    const { columns, lines } = this.#answer({ by: "", sort: "" });
    return columns.map(({ name, at, isSummed }) => {
      const n = isSummed ? valuesOf(lines, at).filter((value) => !isEmpty(value) && !decimalOf(value)).length : 0;
      return n > 0 && `The sums of ${name} exclude ${count(n, "non-numeric value")}.`;
    });
  }
}

const tooOld = "This browser is too old to read numbers with more than 15 digits. It rounds them.";
