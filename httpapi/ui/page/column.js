// Selects the numeric state field that a history shows next to each event.

import { flatten, isNumber, isObject } from "./json.js";

/** @typedef {import("./steps.js").Step} Step */

const most = 60; // maximum number of candidate fields

/** The value at a JSON pointer. @param {any} state @param {string} pointer */
export function valueAt(state, pointer) {
  let value = state;
  for (const part of pointer.split("/").slice(1)) {
    const name = part.replaceAll("~1", "/").replaceAll("~0", "~");
    if (!isObject(value) || !Object.hasOwn(value, name)) return undefined;
    value = value[name];
  }
  return value;
}

/**
 * The numeric fields that change across the steps. Top-level fields that change often rank first.
 * @param {Step[]} steps
 * @returns {string[]} JSON pointers
 */
export function numbers(steps) {
  const last = steps.findLast((step) => step.state !== undefined)?.state;
  if (last === undefined) return [];
  const candidates = [...flatten(last)].filter(([pointer, value]) => pointer !== "" && isNumber(value)).slice(0, most);
  return candidates
    .map(([pointer], i) => {
      const values = steps
        .map((step) => valueAt(step.state, pointer))
        .filter(isNumber) // a field's first appearance is not a change
        .map((value) => JSON.stringify(value));
      const changes = values.filter((value, j) => j > 0 && value !== values[j - 1]).length;
      return { pointer, changes, depth: pointer.split("/").length, i };
    })
    .filter(({ changes }) => changes > 0)
    .sort((a, b) => a.depth - b.depth || b.changes - a.changes || a.i - b.i)
    .map(({ pointer }) => pointer);
}
