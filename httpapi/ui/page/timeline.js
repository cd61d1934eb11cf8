// A timeline with a slider that shows the state after each event, and which event set each field.

import { changed, go } from "./address.js";
import { ask, Problem } from "./api.js";
import { AsOf, isPosition, stateAsOf, timeIn } from "./asof.js";
import { h, heading, show } from "./dom.js";
import { complaint } from "./later.js";
import { every } from "./live.js";
import { Moment } from "./moment.js";
import { learnCategories } from "./named.js";
import { Sharing } from "./sharing.js";
import { Slider } from "./slider.js";
import { followed, headline, Statement } from "./statement.js";
import { isAfter } from "./words.js";

/**
 * @typedef {import("./steps.js").Step} Step
 * @typedef {import("./steps.js").Steps} Steps
 * @typedef {import("./dom.js").Child} Child
 * @typedef {{ name: string, about: Child[], state: string, steps: (until: number) => Promise<Steps>, newest: () => Promise<number>,
 *   missing: string, list: string, isRow: boolean, above?: Child, context?: Child, below?: Child, shows?: (position: number) => void }} Subject
 *   state is the path of the state. newest changes with each new event; 0 means no events. missing is the message for that case, and list is the URL
 *   that lists similar names. shows receives the position as of which the state is shown: Infinity = now, 0 = there is none.
 */

/**
 * Renders a timeline. The URL selects a position (`at`) or a time. The default is the current state.
 * @param {import("./main.js").Frame} frame
 * @param {Subject} what
 */
export function timeline({ root, place, signal, who }, what) {
  /** @type {Steps} */
  let found = { steps: [], earlier: false, deleted: "" };
  let isNewest = true; // whether the last of these steps is the newest
  let known = 0;

  const slider = new Slider(slide);
  const moment = new Moment(what.state, who, signal);
  const history = new Statement();
  const sharing = new Sharing(what.name, who, signal);
  const asOf = new AsOf(root);
  const figure = h("p", { class: "headline" });
  const head = heading(what.about, h("bdi", { class: "mono" }, what.name), asOf.menu.element);
  const now = h("section", { class: "now" }, head, what.above, figure, slider.element, asOf.line, moment.values);
  show(
    root,
    now,
    h("section", { class: "then" }, history.element, what.context, sharing.element, what.below),
    moment.event,
  );
  const categories = learnCategories(who, signal).catch(() => {}); // on failure, values are not linked
  every(1000, signal, turn);

  /** Reads the steps again when there are new ones. */
  async function turn() {
    if (known > 0 && !isNewest) return;
    try {
      const newest = await what.newest();
      if (newest === 0) {
        known = 0;
        history.element.hidden = true;
        return clear(nothing(what));
      }
      if (newest === known) return;
      await load();
      known = newest; // set last, so that a failed load is retried
    } catch (error) {
      if (error instanceof Problem && moment.isEmpty) show(moment.values, complaint(error));
      throw error;
    }
  }

  /** Replaces the state with an explanation of why there are no events. @param {Child} why */
  function clear(why) {
    slider.element.hidden = true;
    moment.clear(why);
    show(figure);
    asOf.show(timeIn(place));
    sharing.show([], "");
    what.shows?.(0);
  }

  /** The position in the URL, or 0. */
  function at() {
    return Number(place.query.get("at"));
  }

  /** Whether a step is at or before the point selected by the URL. @param {Step} step */
  function hasHappened(step) {
    if (at() > 0) return step.position <= at();
    const then = timeIn(place);
    if (isPosition(then)) return step.position <= Number(then);
    return then === "" || !isAfter(step.time, then);
  }

  /** Whether the selected point precedes the loaded steps, and earlier steps exist. */
  function isEarlier() {
    return found.earlier && !found.steps.some(hasHappened);
  }

  async function load() {
    [found] = await Promise.all([what.steps(0), categories]);
    const until = isEarlier() ? at() || (await positionAt(what.state, timeIn(place), signal)) : 0;
    isNewest = until === 0;
    if (until > 0) found = await what.steps(until);
    history.element.hidden = false;
    slider.steps = found.steps;
    list();
    pick();
  }

  /** Renders the history and plot for the numeric field selected by the URL. */
  function list() {
    const pointer = followed(found.steps, place, what.isRow);
    history.write(found, place, pointer, (plot) => go(changed(place, { plot }), { passing: true }));
    slider.plot(pointer);
  }

  /** Shows the step selected by the URL, and updates the rest of the view to that time. */
  function pick() {
    const asked = at() > 0 ? "" : timeIn(place);
    const step = found.steps.findLast(hasHappened) ?? (asked ? undefined : found.steps[0]);
    history.mark(step?.position ?? 0);
    if (!step) return clear(h("p", null, found.deleted || "There was nothing at that time."));
    const time = asked || (isLast(step) ? "" : step.time);
    asOf.show(time);
    slider.element.hidden = false;
    slider.move(step, time === "");
    show(figure, headline(found.steps, step, followed(found.steps, place, what.isRow)));
    sharing.show(
      found.steps.flatMap(({ event, position }) => (event && position <= step.position ? [event] : [])),
      time,
    );
    what.shows?.(time ? step.position : Number.POSITIVE_INFINITY);
    const toPlot = (/** @type {string} */ pointer) => changed(place, { plot: pointer });
    if (place.query.get("with") === "now" && time) moment.compare(step, toPlot, changed(place, { with: null }));
    else moment.show(step, !found.earlier && !found.deleted && step === found.steps[0], toPlot);
  }

  /** @param {Step} step */
  function isLast(step) {
    return isNewest && step === found.steps.at(-1);
  }

  /** @param {Step} step */
  function slide(step) {
    go(changed(place, { at: isLast(step) ? null : step.position, time: null, position: null }), { passing: true });
  }

  return (/** @type {import("./address.js").Place} */ next) => {
    if (next.path.join("/") !== place.path.join("/")) return false;
    if (["all", "of"].some((name) => next.query.get(name) !== place.query.get(name))) return false;
    const isOther = next.query.get("plot") !== place.query.get("plot");
    place = next;
    if (found.steps.length === 0) return false;
    const isLater = !isNewest && !(at() > 0 && at() <= (found.steps.at(-1)?.position ?? 0));
    if (isEarlier() || isLater) load().catch((error) => show(moment.values, complaint(error)));
    else {
      if (isOther) list();
      pick();
    }
    return true;
  };
}

/** The position of the last event of a state up to a time; 0 = there was no state. @param {string} state @param {string} time @param {AbortSignal} signal @returns {Promise<number>} */
async function positionAt(state, time, signal) {
  try {
    return (await ask(state, { query: { ...stateAsOf(time), consistency: "local" }, signal })).position;
  } catch (error) {
    if (error instanceof Problem && error.code === "not-found") return 0;
    throw error;
  }
}

/** The placeholder for a state that does not exist yet. @param {Subject} what */
const nothing = ({ missing, list }) => [
  h("p", null, `${missing} It would appear here with its first event.`),
  h("p", null, h("a", { href: list }, "Those with a similar name")),
];
