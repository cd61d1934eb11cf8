// Computes a stream's state after each event by JSON Merge Patch (RFC 7396), as the server does.

import { isObject } from "./json.js";

/** @param {any} state @param {any} patch @returns {any} */
export function merge(state, patch) {
  if (!isObject(patch)) return patch;
  const members = new Map(isObject(state) ? Object.entries(state) : []);
  for (const [name, value] of Object.entries(patch)) {
    if (value === null) members.delete(name);
    else members.set(name, merge(members.get(name), value));
  }
  return Object.fromEntries(members);
}

/**
 * Sets the state of each step. Stops at an event with truncated data, because later states are unknown.
 * @param {import("./steps.js").Step[]} steps
 * @param {any} first the state after the first step
 */
export function fold(steps, first) {
  let state = first;
  for (const [i, step] of steps.entries()) {
    const { data, data_size } = step.event ?? {};
    if (i > 0 && data_size !== undefined) return;
    if (i > 0 && isObject(data)) state = merge(state, data);
    step.state = state;
  }
}
