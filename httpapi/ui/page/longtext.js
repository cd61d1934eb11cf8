// Truncates and compares long texts. Truncation is always marked, and never hides that a text changed.
import { h } from "./dom.js";
import { align } from "./linediff.js";
import { count, shortened } from "./words.js";

const context = 40; // characters of context on each side of a change
const longest = 300; // characters of one change that are shown
const most = 1_000_000; // maximum word pairs to compare; above it, the whole differing range is one change

/** The beginning of a text, with a button for the rest. @param {string} text @param {number} [room] characters */
export function long(text, room = 500) {
  const shown = h("bdi", null, shortened(text, room));
  if (text.length <= room) return shown;
  const more = h(
    "button",
    { type: "button", class: "quiet expands", click: all },
    `All ${count(text.length, "character")}`,
  );
  function all() {
    const whole = h("bdi", { tabindex: "-1" }, text);
    shown.replaceWith(whole);
    if (document.activeElement === more) whole.focus();
    more.remove();
  }
  return [shown, " ", more];
}

/**
 * Computes a word-level diff as alternating equal and differing parts.
 * @param {string} before
 * @param {string} after
 * @returns {{ isSame: boolean, old: string, now: string }[]}
 */
function parts(before, after) {
  const words = (/** @type {string} */ text) => text.match(/[\p{L}\p{M}\p{N}]{1,30}|./gsu) ?? [];
  const [old, now] = [words(before), words(after)];
  const least = Math.min(old.length, now.length);
  let [head, tail] = [0, 0];
  while (head < least && old[head] === now[head]) head++;
  while (head + tail < least && old.at(-1 - tail) === now.at(-1 - tail)) tail++;
  const [gone, come] = [old.slice(head, old.length - tail), now.slice(head, now.length - tail)];
  const middle =
    (gone.length + 1) * (come.length + 1) <= most
      ? align(gone, come)
      : [
          { kind: "old", text: gone.join("") },
          { kind: "new", text: come.join("") },
        ];
  const same = (/** @type {string[]} */ some) => ({ kind: "same", text: some.join("") });
  /** @type {ReturnType<typeof parts>} */
  const all = [];
  for (const { kind, text } of [same(old.slice(0, head)), ...middle, same(old.slice(old.length - tail))]) {
    if (text === "") continue;
    let last = all.at(-1);
    if (last?.isSame !== (kind === "same")) {
      last = { isSame: kind === "same", old: "", now: "" };
      all.push(last);
    }
    if (kind !== "new") last.old += text;
    if (kind !== "old") last.now += text;
  }
  return all;
}

/** Elides the middle of a text. @param {string} text @param {number} first @param {number} last characters to keep */
const ends = (text, first, last) =>
  text.length <= first + last + 1 ? text : `${text.slice(0, first)}…${text.slice(text.length - last)}`;

/** Renders the old and new text with their changes highlighted. @param {string} before @param {string} after */
export function whereChanged(before, after) {
  const all = parts(before, after);
  /** @param {"old" | "now"} side */
  const shown = (side) =>
    all.map((part, i) =>
      part.isSame
        ? ends(part[side], i === 0 ? 0 : context, i === all.length - 1 ? 0 : context)
        : part[side] !== "" && h("mark", null, ends(part[side], longest / 2, longest / 2)),
    );
  return { old: shown("old"), now: shown("now") };
}
