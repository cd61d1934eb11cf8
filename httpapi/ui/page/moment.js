// Shows a state as of one event, next to that event.

import { ask, isLeft, Problem } from "./api.js";
import { h, show } from "./dom.js";
import { eventAt } from "./event.js";
import { complaint, later, latest } from "./later.js";
import { stateTable } from "./statetable.js";

/** @typedef {import("./steps.js").Step} Step */

export class Moment {
  /** Identifies the displayed position and comparison mode. Empty if nothing is shown. */
  #shown = "";

  /** @param {string} state the path of the state @param {import("./main.js").Identity} who @param {AbortSignal} signal */
  constructor(state, who, signal) {
    this.state = state;
    this.who = who;
    this.renewed = latest(signal);
    this.values = h("div", { class: "values loading" });
    this.event = h("aside", { "aria-label": "The event of this step" });
  }

  get isEmpty() {
    return this.#shown === "";
  }

  /** Shows something instead of a state. @param {import("./dom.js").Child} instead */
  clear(instead) {
    this.renewed();
    this.#shown = "";
    show(this.values, instead);
    show(this.event);
  }

  /**
   * @param {Step} step
   * @param {boolean} isFirst whether there was no state before it
   * @param {(pointer: string) => string} toPlot returns the URL that plots a field
   */
  show(step, isFirst, toPlot) {
    this.#fill(step, "", (signal) => this.#table(step, isFirst, toPlot, signal));
  }

  /**
   * Compares the state at a step with the current state.
   * @param {Step} step @param {(pointer: string) => string} toPlot @param {string} back URL that ends the comparison
   */
  compare(step, toPlot, back) {
    this.#fill(step, "now", async (signal) => {
      const query = { consistency: "local" };
      const [then, now] = await Promise.all([
        step.ended
          ? { state: {} }
          : ask(this.state, { query: { ...query, at_position: step.position }, signal }).catch(emptyIfMissing),
        ask(this.state, { query: { ...query, origins: "true" }, signal }).catch(emptyIfMissing),
      ]);
      return [
        h(
          "p",
          { class: "note" },
          "What has changed since then, up to now. ",
          h("a", { href: back }, "Only this event"),
        ),
        stateTable(then.state, now, null, toPlot),
      ];
    });
  }

  /** @param {Step} step @param {string} how @param {(signal: AbortSignal) => Promise<import("./dom.js").Child>} table */
  #fill(step, how, table) {
    const shown = `${step.position} ${how}`;
    if (shown === this.#shown) return;
    this.#shown = shown;
    const signal = this.renewed();
    table(signal).then(
      (found) => show(this.values, found),
      (error) => isLeft(error) || show(this.values, complaint(error)),
    );
    show(this.event, later(eventAt(step.position, this.who, signal)));
  }

  /**
   * Renders the state after a step, compared with the previous state.
   * @param {Step} step
   * @param {boolean} isFirst
   * @param {(pointer: string) => string} toPlot
   * @param {AbortSignal} signal
   */
  async #table(step, isFirst, toPlot, signal) {
    const at = (/** @type {number} */ position) => ({ at_position: position, consistency: "local" });
    const [after, before] = await Promise.all([
      step.ended
        ? { state: {} }
        : ask(this.state, { query: { ...at(step.position), origins: "true" }, signal }).catch(emptyIfMissing),
      isFirst ? { state: undefined } : ask(this.state, { query: at(step.position - 1), signal }).catch(emptyIfMissing),
    ]);
    return [
      step.ended && h("p", { class: "careful" }, "This event deleted the row."),
      "isMissing" in after
        ? h("p", { class: "note" }, "There was no row at this moment.")
        : stateTable(before.state, after, step, toPlot),
    ];
  }
}

/** @param {any} error @returns {{ state: any, isMissing: true }} */
function emptyIfMissing(error) {
  if (error instanceof Problem && error.code === "not-found") return { state: {}, isMissing: true };
  throw error;
}
