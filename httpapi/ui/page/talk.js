// The agent conversation in a stream up to a given event, interleaved with correlated events from other streams.
import { links } from "./address.js";
import { isBookkeeping } from "./bookkeeping.js";
import { h, show } from "./dom.js";
import { summary } from "./eventlist.js";
import { readable } from "./related.js";
import { saidIn, transcript, withMeta } from "./said.js";

/** @typedef {import("./feed.js").Event} Event */

const cases = 10; // number of correlation IDs, newest first, looked up in other streams

export class Talk {
  /** The conversation's events, in log order. @type {Event[]} */
  #events = [];
  /** Cache of the events whose metadata had to be fetched separately. @type {Map<number, Event>} */
  #whole = new Map();
  #isPart = false;

  /** @param {string} stream @param {import("./main.js").Identity} who @param {AbortSignal} signal */
  constructor(stream, who, signal) {
    this.stream = stream;
    this.who = who;
    this.signal = signal;
    this.messages = h("div", { class: "talk", role: "region", "aria-label": "Conversation", tabindex: 0 });
    this.element = h("div", { hidden: true }, h("h2", null, "Conversation"), this.messages);
  }

  /** @param {import("./steps.js").Steps} found the steps of the stream */
  async read({ steps, earlier }) {
    const all = await Promise.all(steps.flatMap(({ event }) => (event ? [this.#withMeta(event)] : [])));
    const said = all.filter((event) => saidIn(event).length > 0);
    // An agent's append gets the correlation id of its cause, or else the id of its cause.
    const ids = [...new Set(said.map((event) => event.correlation_id ?? event.id))].slice(-cases);
    const query = { after: said[0]?.position, system: "false", limit: 200, preview: 400 };
    const pages = await Promise.all(ids.map((id) => readable({ ...query, correlation_id: id }, this.who, this.signal)));
    const elsewhere = pages
      .flatMap((page) => page.events)
      .filter((event) => event.stream !== this.stream && !isBookkeeping(event, {}));
    this.#events = [...said, ...elsewhere].sort((a, b) => a.position - b.position);
    this.#isPart = earlier;
  }

  /** @param {Event} event */
  async #withMeta(event) {
    if (event.meta_size === undefined) return event;
    const whole = this.#whole.get(event.position) ?? (await withMeta(event, this.signal));
    this.#whole.set(event.position, whole);
    return whole;
  }

  /** Shows the messages and correlated events up to a position. @param {number} position */
  until(position) {
    const events = this.#events.filter((event) => event.position <= position);
    this.element.hidden = events.length === 0;
    show(
      this.messages,
      this.#isPart && h("p", { class: "note" }, "Earlier messages are not shown."),
      events.map((event) => (event.stream === this.stream ? transcript(saidIn(event)) : deed(event))),
    );
    this.messages.scrollTop = this.messages.scrollHeight;
  }
}

/** Renders a correlated event from another stream. @param {Event} event */
const deed = (event) =>
  h(
    "p",
    { class: "deed" },
    h("a", { href: links.event(event.position) }, h("bdi", null, event.type)),
    " in ",
    h("a", { href: links.stream(event.stream), class: "mono" }, h("bdi", null, event.stream)),
    " ",
    summary(event),
  );
