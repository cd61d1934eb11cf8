// An autocomplete list below a text field, navigable with the arrow keys.
import { h, show } from "./dom.js";

/** @template T */
export class Choices {
  /** @type {T[]} */
  #items = [];
  #chosen = 0;

  /**
   * @param {HTMLInputElement} field
   * @param {{ id: string, label: string, line: (item: T) => import("./dom.js").Child, pick: (item: T) => void }} how pick gets what is clicked
   */
  constructor(field, how) {
    this.field = field;
    this.how = how;
    this.list = h("ul", {
      role: "listbox",
      class: "panel",
      id: how.id,
      "aria-label": how.label,
      hidden: true,
      tabindex: -1,
    });
    this.list.addEventListener("mousedown", (event) => event.preventDefault()); // the field keeps the focus
    const roles = { role: "combobox", "aria-expanded": "false", "aria-controls": how.id, "aria-autocomplete": "list" };
    for (const [name, value] of Object.entries(roles)) field.setAttribute(name, value);
    field.addEventListener("keydown", (event) => this.#keys(event));
    field.addEventListener("blur", () => this.offer([]));
  }

  /** The highlighted item, which Enter selects. */
  get chosen() {
    return this.#items[this.#chosen];
  }

  /** Shows items and highlights the first. Closes the list if there are none. @param {T[]} items */
  offer(items) {
    const { id, line, pick } = this.how;
    this.#items = items;
    show(
      this.list,
      items.map((item, i) => h("li", { role: "option", id: `${id}-${i}`, click: () => pick(item) }, line(item))),
    );
    this.list.hidden = items.length === 0;
    this.field.setAttribute("aria-expanded", String(items.length > 0));
    this.field.removeAttribute("aria-activedescendant");
    if (items.length > 0) this.#choose(0);
  }

  /** @param {number} i */
  #choose(i) {
    this.#chosen = i;
    for (const [j, item] of [...this.list.children].entries()) item.setAttribute("aria-selected", String(i === j));
    this.field.setAttribute("aria-activedescendant", `${this.how.id}-${i}`);
    this.list.children[i]?.scrollIntoView({ block: "nearest" });
  }

  /** @param {KeyboardEvent} event */
  #keys(event) {
    const step = { ArrowDown: 1, ArrowUp: -1 }[/** @type {"ArrowUp"} */ (event.key)];
    const n = this.#items.length;
    if (event.key === "Escape") this.offer([]);
    if (step === undefined || n === 0) return;
    event.preventDefault();
    this.#choose((this.#chosen + step + n) % n);
  }
}
