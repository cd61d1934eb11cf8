// Buffers new events while the user reads the list, so that its rows do not move.

import { h } from "./dom.js";
import { number } from "./words.js";

/** @typedef {import("./feed.js").Event} Event */

export class Waiting {
  /** @type {Event[]} */
  #events = [];
  /** Whether there is a gap between the buffered and the listed events. */
  #isApart = false;

  /** @param {import("./eventlist.js").Rows} rows @param {(events: Event[]) => void} replace shows other events in the list */
  constructor(rows, replace) {
    this.rows = rows;
    this.replace = replace;
    this.button = h("button", { type: "button", class: "waiting", hidden: true, click: () => this.#press() });
  }

  /** @param {Event[]} events newest first @param {boolean} isApart whether a gap precedes them */
  add(events, isApart) {
    if (isApart) this.#events = [];
    this.#isApart ||= isApart;
    this.#events.unshift(...events);
    this.button.textContent = `${this.#isApart ? "More than " : ""}${number(this.#events.length)} new ↑`;
    this.button.hidden = this.#events.length === 0;
  }

  /** Moves the buffered events into the list. */
  release() {
    this.button.hidden = true;
    if (this.#events.length === 0) return;
    if (this.#isApart) this.replace(this.#events);
    else this.rows.add(this.#events);
    this.#events = [];
    this.#isApart = false;
  }

  #press() {
    this.rows.element.scrollTop = 0;
    this.release();
  }
}
