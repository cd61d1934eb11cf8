// A histogram of event counts over time, overlaid with a slider that selects a point in time.

import { ask } from "./api.js";
import { clusterTime } from "./clock.js";
import { draw, h, show } from "./dom.js";
import { count, lasting, when, zone } from "./words.js";

const parts = 120;
const minute = 60_000;
const spans = [10 * minute, 60 * minute, 24 * 60 * minute, 7 * 24 * 60 * minute, 30 * 24 * 60 * minute];
const names = ["10 minutes", "Hour", "Day", "Week", "Month", "All"];

/** @typedef {{ time: string, after: number, events: number }} Part */

/** The last time span shown, and its filter. It is kept so that clicking a bar does not rescale the histogram. */
const last = { filter: "", span: Number.POSITIVE_INFINITY };

export class Bars {
  /** @type {Part[]} */
  #parts = [];
  #until = 0;
  #span = Number.POSITIVE_INFINITY;
  #chosen = false;
  #drawn = false;

  /**
   * @param {import("./filter.js").Filter} filter
   * @param {AbortSignal} signal
   * @param {(until: string | null) => void} choose receives the selected end time, or null for now
   */
  constructor(filter, signal, choose) {
    this.filter = filter;
    this.signal = signal;
    this.choose = choose;
    this.drawing = draw("svg", { preserveAspectRatio: "none", "aria-hidden": "true" });
    this.slider = h("input", { type: "range", min: 1, max: parts, value: parts, "aria-label": "Go to a time" });
    this.slider.addEventListener("input", () => this.#say());
    this.slider.addEventListener("change", () => this.#pick());
    this.from = h("span");
    this.at = h("output");
    this.select = h("select", { "aria-label": "Time shown", change: () => this.#widen() });
    this.select.append(...names.map((name, i) => h("option", { value: i }, name)));
    const { to_time: _, ...rest } = filter;
    this.key = JSON.stringify(rest);
    this.#chosen = last.filter === this.key;
    this.#show(this.#chosen ? last.span : Number.POSITIVE_INFINITY);
    const ends = h("div", { class: "ends" }, this.from, this.at, this.select);
    this.element = h("div", { class: "past" }, h("div", { class: "touch" }, this.drawing, this.slider), ends);
  }

  /**
   * Selects the initial time span: the shortest one in which the newest events occupy only a small part.
   * @param {import("./feed.js").Event[]} newest
   */
  begin(newest) {
    const first = newest.at(-1);
    if (!this.#chosen && first) {
      const age = clusterTime() - Date.parse(first.time);
      this.#show((newest.length < 100 ? undefined : spans.find((span) => span > 8 * age)) ?? Number.POSITIVE_INFINITY);
    }
    return this.ask();
  }

  /** Sets how much time the bars show. @param {number} span */
  #show(span) {
    this.#span = span;
    this.select.value = String(spans.includes(span) ? spans.indexOf(span) : spans.length);
    last.filter = this.key;
    last.span = span;
  }

  async ask() {
    const to = this.filter["to_time"]?.[0];
    const end = clusterTime();
    const from = this.filter["from_time"]?.[0] ?? (this.#span < end ? new Date(end - this.#span).toISOString() : null);
    const query = {
      system: "false",
      ...this.filter,
      parts,
      from_time: from,
      to_time: new Date(end).toISOString(),
      consistency: "local",
    };
    const found = await ask("/v1/counts", { query, signal: this.signal });
    this.#parts = found.parts;
    this.#until = Date.parse(found.until ?? new Date(end).toISOString());
    const isShort = this.#span !== Number.POSITIVE_INFINITY; // older events may exist outside the span
    this.element.hidden = !isShort && this.#parts.every(({ events }) => events === 0);
    this.#draw(to ? Date.parse(to) : null);
  }

  #widen() {
    this.#chosen = true;
    this.#show(spans[Number(this.select.value)] ?? Number.POSITIVE_INFINITY);
    this.ask().catch(() => {}); // the next poll retries
  }

  /** The end time of bucket i. @param {number} i */
  #end(i) {
    const next = this.#parts[i + 1];
    return next ? Date.parse(next.time) : this.#until;
  }

  /** @param {number | null} until */
  #draw(until) {
    const most = Math.max(1, ...this.#parts.map((part) => part.events));
    const n = this.#parts.length;
    this.drawing.setAttribute("viewBox", `0 0 ${n * 4} 40`);
    const past = until === null ? n : this.#parts.filter((part) => Date.parse(part.time) < until).length;
    show(
      this.drawing,
      this.#parts.map(({ events }, i) => {
        const height = events === 0 ? 0 : Math.max(2, (38 * events) / most);
        return draw("rect", { x: i * 4 + 0.5, y: 40 - height, width: 3, height, class: i < past ? "" : "later" });
      }),
      draw("path", { d: `M0 39.5H${n * 4}` }),
    );
    this.slider.max = String(n);
    if (!this.#drawn || document.activeElement !== this.slider) this.slider.value = String(past);
    this.#drawn = true;
    this.from.textContent = `${when(this.#parts[0]?.time ?? 0)} ${zone()}`;
    this.#say();
  }

  #say() {
    const i = Number(this.slider.value) - 1;
    const part = this.#parts[i];
    if (!part) return;
    const length = lasting(this.#end(i) - Date.parse(part.time));
    const last = i === this.#parts.length - 1;
    const text = `${last ? "now" : when(part.time)}: ${count(part.events, "event")} in ${length}`;
    this.at.textContent = text;
    this.slider.setAttribute("aria-valuetext", text);
  }

  #pick() {
    const i = Number(this.slider.value) - 1;
    this.choose(i >= this.#parts.length - 1 ? null : new Date(this.#end(i)).toISOString());
  }
}
