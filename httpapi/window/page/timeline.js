// A state with a slider over its events: what it was after each of them, and who set each value.

import { changed, go } from "./address.js";
import { Problem } from "./api.js";
import { asOf } from "./asof.js";
import { h, mark, show } from "./dom.js";
import { complaint } from "./later.js";
import { every } from "./live.js";
import { Moment } from "./moment.js";
import { Slider } from "./slider.js";
import { followed, headline, statement } from "./statement.js";

/**
 * @typedef {import("./steps.js").Step} Step
 * @typedef {import("./steps.js").Steps} Steps
 */

/**
 * @param {import("./main.js").Frame} frame
 * @param {{ name: string, about: import("./dom.js").Child[], state: string, steps: (until: number) => Promise<Steps>,
 *   newest: () => Promise<number>, missing: string, list: string, isRow: boolean, above?: import("./dom.js").Child,
 *   below?: import("./dom.js").Child, shows?: (position: number) => void }} what shows gets the position as of which the state is
 *   shown: Infinity = now, 0 = there is none. state is the
 *   path of the state. newest changes with each new event; 0 = there is none. missing says so, and list is the address of others
 *   with such names.
 */
export function timeline({ root, place, signal, who }, what) {
  /** @type {Steps} */
  let found = { steps: [], earlier: false, deleted: "" };
  let isNewest = true; // whether the last of these steps is the newest
  let known = 0;

  const slider = new Slider(slide);
  const moment = new Moment(what.state, who, signal);
  const history = h("table");
  const figure = h("p", { class: "headline" });
  const day = asOf(what.state, signal, (at) => go(changed(place, { at, with: null })));
  const head = [h("h1", { class: "mono" }, h("bdi", null, what.name)), h("p", { class: "note" }, what.about)];
  const jump = h("button", { type: "button", class: "quiet jump", click: () => past.scrollIntoView() }, "History ↓");
  const now = h("section", { class: "now" }, head, jump, what.above, figure, slider.element, moment.values);
  const past = h("div", { class: "past-of" }, h("div", { class: "over" }, h("h2", null, "History"), day), history);
  show(root, now, moment.event, h("section", { class: "then" }, what.below, past));
  every(1000, signal, turn);

  /** Reads the steps again when there are new ones. */
  async function turn() {
    if (known > 0 && !isNewest) return;
    try {
      const newest = await what.newest();
      if (newest === 0) return clear();
      if (newest === known) return;
      await load();
      known = newest; // after an error it is read again
    } catch (error) {
      if (error instanceof Problem && moment.isEmpty) show(moment.values, complaint(error));
      throw error;
    }
  }

  /** Shows nothing: there is no event yet, or none any more. */
  function clear() {
    known = 0;
    past.hidden = jump.hidden = slider.element.hidden = true;
    moment.clear(nothing(what));
    show(figure);
    what.shows?.(0);
  }

  async function load() {
    const at = Number(place.query.get("at"));
    found = await what.steps(0);
    isNewest = !(at > 0 && found.earlier && at < (found.steps[0]?.position ?? 0));
    if (!isNewest) found = await what.steps(at);
    past.hidden = jump.hidden = slider.element.hidden = false;
    slider.steps = found.steps;
    list();
    pick();
  }

  /** Writes the statement, with the number that the address names. */
  function list() {
    const pointer = followed(found.steps, place, what.isRow);
    statement(history, found, place, pointer, (plot) => go(changed(place, { plot }), { passing: true }));
    slider.plot(pointer);
  }

  /** Shows the step that the address names. */
  function pick() {
    const at = Number(place.query.get("at")) || Number.POSITIVE_INFINITY;
    const step = found.steps.findLast((step) => step.position <= at) ?? found.steps[0];
    if (!step) return;
    slider.move(step, isNow(step));
    mark(history, step.position);
    show(figure, headline(found.steps, step, followed(found.steps, place, what.isRow)));
    what.shows?.(isNow(step) ? Number.POSITIVE_INFINITY : step.position);
    const toPlot = (/** @type {string} */ pointer) => changed(place, { plot: pointer });
    if (place.query.get("with") === "now" && !isNow(step)) moment.compare(step, toPlot, changed(place, { with: null }));
    else moment.show(step, !found.earlier && !found.deleted && step === found.steps[0], toPlot);
  }

  /** @param {Step} step */
  function isNow(step) {
    return isNewest && step === found.steps.at(-1);
  }

  /** @param {Step} step */
  function slide(step) {
    go(changed(place, { at: isNow(step) ? null : step.position }), { passing: true });
  }

  return (/** @type {import("./address.js").Place} */ next) => {
    if (next.path.join("/") !== place.path.join("/")) return false;
    if (["all", "of"].some((name) => next.query.get(name) !== place.query.get(name))) return false;
    const isOther = next.query.get("plot") !== place.query.get("plot");
    place = next;
    const at = Number(place.query.get("at"));
    const isHere =
      at === 0
        ? isNewest
        : at >= (found.steps[0]?.position ?? 0) && (isNewest || at <= (found.steps.at(-1)?.position ?? 0));
    if (!isHere) load().catch((error) => show(moment.values, complaint(error)));
    else {
      if (isOther) list();
      pick();
    }
    return true;
  };
}

/** What stands where there is no state yet. @param {{ name: string, missing: string, list: string }} what */
const nothing = ({ missing, list }) => [
  h("p", null, `${missing} It would appear here with its first event.`),
  h("p", null, h("a", { href: list }, "Those whose names begin so")),
];
