// Computes and renders the differences between two states.

import { stateBadge } from "./badge.js";
import { h } from "./dom.js";
import { dotted, flatten, isObject, plain, write } from "./json.js";
import { kindOf } from "./kinds.js";
import { long, whereChanged } from "./longtext.js";
import { streamLink } from "./named.js";
import { worded } from "./value.js";
import { at, isDay, isTime } from "./words.js";

/**
 * @typedef {{ pointer: string, before?: any, after?: any }} Change
 */

/**
 * The values that differ, by their JSON pointers.
 * @param {any} before undefined if the state did not exist yet
 * @param {any} after undefined if the state was removed
 * @returns {Change[]}
 */
export function differences(before, after) {
  const old = before === undefined ? new Map() : flatten(before);
  const now = after === undefined ? new Map() : flatten(after);
  const pointers = new Set([...now.keys(), ...old.keys()]);
  return [...pointers]
    .filter((pointer) => pointer !== "" || old.size + now.size === 1)
    .map((pointer) => ({ pointer, before: old.get(pointer), after: now.get(pointer) }))
    .filter((change) => text(change.before) !== text(change.after));
}

/** @param {any} value */
const text = (value) => (value === undefined ? "" : write(value));

/** Renders one field of a state. @param {any} value @param {string} pointer */
export function shown(value, pointer) {
  if (value === "") return h("i", { class: "note" }, "empty");
  const text = worded(value, dotted(pointer));
  if (isTime(value) || isDay(value)) return h("time", { datetime: value, title: value }, text);
  if (kindOf(dotted(pointer), [value]) === "state") return stateBadge(value);
  return streamLink(value) || long(text);
}

const short = 120; // characters; longer values are shown as a diff

/** Old and new value with an arrow between. @param {Change} change */
export function arrow({ pointer, before, after }) {
  if (before !== undefined && after !== undefined && Math.max(plain(before).length, plain(after).length) > short) {
    const [was, is] = [plain(before), plain(after)];
    const { old, now } = whereChanged(was, is);
    const whole = h(
      "details",
      null,
      h("summary", null, "Both in full"),
      h("p", null, "Before: ", long(was, 20_000)),
      h("p", null, "After: ", long(is, 20_000)),
    );
    return [h("del", null, old), " → ", h("ins", null, now), whole];
  }
  const looksSame = isTime(before) && isTime(after) && at(before) === at(after);
  const written = (/** @type {any} */ value) => (looksSame ? plain(value) : shown(value, pointer));
  const old = before === undefined ? null : h("del", null, written(before));
  const now = after === undefined ? h("i", null, "removed") : h("ins", null, written(after));
  return old ? [old, " → ", now] : [now];
}

/** Renders a field name, allowing line breaks after dots. @param {string} pointer */
export const named = (pointer) => (dotted(pointer) || "state").split(/(?<=\.)/).flatMap((part) => [part, h("wbr")]);

/** Whether a row has no fields, like those of a projection that exists only for its guards. @param {any} state */
export const isStateless = (state) => state === undefined || (isObject(state) && Object.keys(state).length === 0);

/** Whether an event's effect on a row is worth showing. @param {{ before?: any, after?: any, failed?: string }} effect */
export const hasEffect = ({ before, after, failed }) => Boolean(failed) || !isStateless(before) || !isStateless(after);

/** A table of changes. @param {Change[]} changes */
export const changeTable = (changes) =>
  h(
    "dl",
    { class: "changes" },
    changes.map((change) => h("div", null, h("dt", null, named(change.pointer)), h("dd", null, arrow(change)))),
  );
