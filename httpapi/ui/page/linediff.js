// A line-based diff of two texts.

import { h } from "./dom.js";

/** @typedef {{ kind: "same" | "old" | "new", text: string }} Line */

/**
 * Diffs two texts by line, using their longest common subsequence.
 * @param {string} before
 * @param {string} after
 * @returns {Line[]}
 */
export const compare = (before, after) => align(before.trimEnd().split("\n"), after.trimEnd().split("\n"));

/** Diffs two sequences of strings. @param {string[]} old @param {string[]} now @returns {Line[]} */
export function align(old, now) {
  /** same[i][j] is the length of the longest common subsequence from old[i] and now[j] onward. @type {number[][]} */
  const same = Array.from({ length: old.length + 1 }, () => new Array(now.length + 1).fill(0));
  const at = (/** @type {number} */ i, /** @type {number} */ j) => same[i]?.[j] ?? 0;
  for (let i = old.length - 1; i >= 0; i--) {
    const row = same[i] ?? [];
    for (let j = now.length - 1; j >= 0; j--) {
      row[j] = old[i] === now[j] ? at(i + 1, j + 1) + 1 : Math.max(at(i + 1, j), at(i, j + 1));
    }
  }
  /** @type {Line[]} */
  const lines = [];
  let [i, j] = [0, 0];
  while (i < old.length || j < now.length) {
    if (i < old.length && old[i] === now[j]) {
      lines.push({ kind: "same", text: old[i++] ?? "" });
      j++;
    } else if (j === now.length || (i < old.length && at(i + 1, j) >= at(i, j + 1))) {
      lines.push({ kind: "old", text: old[i++] ?? "" });
    } else lines.push({ kind: "new", text: now[j++] ?? "" });
  }
  return lines;
}

/** Renders the added and removed lines. @param {Line[]} lines */
export const differing = (lines) =>
  h(
    "pre",
    { class: "lineup", "aria-label": "Differences", tabindex: "0" },
    lines.flatMap(({ kind, text }) => {
      if (kind === "same") return [];
      return [h(kind === "old" ? "del" : "ins", null, `${kind === "old" ? "−" : "+"} ${text}`), "\n"];
    }),
  );
