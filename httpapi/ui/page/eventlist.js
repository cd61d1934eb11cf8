// The list of events. Arrow keys step through it.

import { labelCollapsed, withoutWorkerIDs } from "./bookkeeping.js";
import { h, mark } from "./dom.js";
import { onSight } from "./later.js";
import { saidIn, saysNothing, spoken, withMeta } from "./said.js";
import { line } from "./value.js";
import { number, size, when } from "./words.js";

/** @typedef {import("./feed.js").Event} Event */

const most = 2000; // maximum rows kept in the DOM
const least = 28; // minimum row height in pixels

export class Rows {
  /** Position of the selected event, or 0. */
  #chosen = 0;
  #moved = 0;
  /** The divider between new and previously seen events. @type {{ position: number, text: string } | null} */
  #seen = null;

  /**
   * @param {(position: number) => string} address returns an event's URL
   * @param {(position: number) => void} step called when keyboard navigation reaches an event
   * @param {(event: Event) => import("./dom.js").Child[]} [say] renders the summary after the event type
   * @param {(event: Event) => boolean} [isCollapsed] selects the events that are hidden until the user expands them
   */
  constructor(address, step, say = summary, isCollapsed = () => false) {
    this.isCollapsed = isCollapsed;
    this.address = address;
    this.say = say;
    this.step = step;
    this.element = h("ol", {
      class: "rows loading",
      "aria-label": "Events, newest first",
      keydown: this.#keys.bind(this),
    });
    this.element.addEventListener("pointermove", () => (this.#moved = Date.now()));
  }

  /** Whether the user is interacting with the list, in which case its rows must not move. */
  get isRead() {
    const { element } = this;
    return element.scrollTop > 4 || element.contains(document.activeElement) || Date.now() - this.#moved < 1500;
  }

  /** The number of events that fill the list, plus a few so that it can scroll. */
  get room() {
    return Math.ceil((this.element.clientHeight || innerHeight) / least) + 5; // the height is 0 while hidden
  }

  /** Whether an event is in the list. @param {number} position */
  has(position) {
    return this.element.querySelector(`[data-position="${position}"]`) !== null;
  }

  /** Scrolls to an event. @param {number} position */
  reveal(position) {
    this.element.querySelector(`[data-position="${position}"]`)?.scrollIntoView({ block: "center" });
  }

  /** Draws a line above the events up to a position. @param {number} position @param {string} text */
  since(position, text) {
    this.#seen = { position, text };
    this.#divide();
  }

  /** Updates the lines between the events. */
  #divide() {
    this.#drawSeen();
    labelCollapsed(this.element);
  }

  #drawSeen() {
    if (!this.#seen) return;
    const { position, text } = this.#seen;
    const first = [...this.element.querySelectorAll("a")].find((link) => Number(link.dataset["position"]) <= position);
    const own = first?.closest("li");
    const line = own?.previousElementSibling?.matches(".collapsed") ? own.previousElementSibling : own;
    if (line?.previousElementSibling && !line.previousElementSibling.matches(".seen")) {
      this.element.querySelector(".seen")?.remove();
      line.before(h("li", { class: "seen" }, `${text} ↑`));
    }
  }

  /** Replaces the listed events. @param {Event[]} events newest first */
  replace(events) {
    this.element.replaceChildren(...events.map((event) => this.#row(event)));
    this.#divide();
  }

  /** Prepends events. @param {Event[]} events newest first */
  add(events) {
    this.element.prepend(...events.map((event) => this.#row(event)));
    while (this.element.childElementCount > most) this.element.lastElementChild?.remove();
    labelCollapsed(this.element);
  }

  /** Appends older events. @param {Event[]} events */
  addOlder(events) {
    this.element.append(...events.map((event) => this.#row(event)));
    this.#divide();
  }

  /** @param {number} position */
  choose(position) {
    this.#chosen = position;
    mark(this.element, position);
    this.element.querySelector("[hidden]:has([aria-current])")?.removeAttribute("hidden");
    labelCollapsed(this.element);
  }

  /** @param {Event} event */
  #row(event) {
    const { position } = event;
    return h(
      "li",
      this.isCollapsed(event) ? { class: "bookkeeping", hidden: position !== this.#chosen } : null,
      h(
        "a",
        {
          href: this.address(position),
          "data-position": position,
          "aria-current": position === this.#chosen && "true",
        },
        h("span", { class: "at" }, number(position)),
        h("time", { datetime: event.time }, when(event.time)),
        h("bdi", { class: "stream" }, event.stream),
        h("bdi", { class: "type" }, event.type),
        h("bdi", { class: "data" }, this.say(event)),
      ),
    );
  }

  /** @param {KeyboardEvent} event */
  #keys(event) {
    const links = [...this.element.querySelectorAll("a")].filter((link) => !link.parentElement?.hidden);
    const i = links.indexOf(/** @type {HTMLAnchorElement} */ (document.activeElement));
    const steps = { ArrowDown: 1, ArrowUp: -1, PageDown: 10, PageUp: -10, Home: -links.length, End: links.length };
    const step = steps[/** @type {"Home"} */ (event.key)];
    if (step === undefined || i < 0) return;
    event.preventDefault();
    const next = links[Math.max(0, Math.min(links.length - 1, i + step))];
    next?.focus();
    this.step(Number(next?.dataset["position"]));
  }
}

/** Renders a one-line event summary. @param {Event} event @returns {import("./dom.js").Child[]} */
export function summary(event) {
  if (event.erased) return [h("i", null, "erased")];
  const { meta_size: left, ...rest } = event;
  if (left !== undefined) return [onSight([summary(rest), "…"], async () => summary(await withMeta(event)))];
  const said = saidIn(event);
  if (said.length > 0 || saysNothing(event)) return spoken(said);
  if (event.data_size !== undefined) return [event.data_preview ?? "", " ", h("i", null, size(event.data_size))];
  if (event.data_base64 !== undefined) return [h("i", null, event.content_type ?? "binary")];
  return event.data === null || event.data === undefined ? [] : line(withoutWorkerIDs(event));
}
