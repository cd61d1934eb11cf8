// Pretty-prints JSON with syntax highlighting. Large values are truncated initially.

import { amount } from "./amount.js";
import { stateBadge } from "./badge.js";
import { h } from "./dom.js";
import { dotted, flatten, isNumber, isObject, plain, write } from "./json.js";
import { isEmpty, kindOf, ranked } from "./kinds.js";
import { at, day, isDay, isTime, shortened, size } from "./words.js";

const first = 4000; // characters shown initially
const most = 200_000; // maximum characters rendered, to keep the browser responsive; the rest can be downloaded

/** @typedef {{ text: string, kind?: string }} Piece */

/** @param {any} value @param {string} [name] */
export const pretty = (value, name = "Data") => block([...parts(value, "")], name, () => write(value));

/** Formats indented JSON as plain text, preserving number literals. @param {any} value */
export const indented = (value) => [...parts(value, "")].map((piece) => piece.text).join("");

/** Renders non-JSON text or truncated JSON. @param {string} text @param {string} [name] */
export const verbatim = (text, name = "Data") => block([{ text }], name, () => text);

/** @param {Piece[]} pieces @param {string} name @param {() => string} whole */
function block(pieces, name, whole) {
  const length = pieces.reduce((sum, piece) => sum + piece.text.length, 0);
  const pre = h("pre", { tabindex: "0", "aria-label": name }, cut(pieces, first));
  if (length <= first) return pre;
  const more = h("button", { type: "button", class: "quiet expands", click: all }, `Show ${size(length)}`);
  function all() {
    pre.replaceChildren(...cut(pieces, most));
    if (length <= most) more.remove();
    else more.replaceWith(saves(whole(), "data.json", `These are the first ${size(most)}. Save all ${size(length)}`));
    pre.focus();
  }
  return [pre, more];
}

/** @param {any} value @param {string} indent @returns {Generator<Piece>} */
function* parts(value, indent) {
  const inner = `${indent}  `;
  if (Array.isArray(value) && value.length > 0) {
    const short = value.every((one) => !Array.isArray(one) && !isObject(one)) && write(value).length < 60;
    yield { text: "[" };
    for (const [i, one] of value.entries()) {
      yield { text: short ? (i > 0 ? ", " : "") : `${i > 0 ? "," : ""}\n${inner}` };
      yield* parts(one, inner);
    }
    yield { text: short ? "]" : `\n${indent}]` };
  } else if (isObject(value) && Object.keys(value).length > 0) {
    yield { text: "{" };
    for (const [i, [key, one]] of Object.entries(value).entries()) {
      yield { text: `${i > 0 ? "," : ""}\n${inner}` };
      yield { text: JSON.stringify(key), kind: "key" };
      yield { text: ": " };
      yield* parts(one, inner);
    }
    yield { text: `\n${indent}}` };
  } else {
    yield { text: write(value), kind: typeof value === "string" ? "string" : "number" };
  }
}

/** @param {Piece[]} pieces @param {number} room */
function cut(pieces, room) {
  const shown = [];
  for (const { text, kind } of pieces) {
    const part = text.length > room ? `${text.slice(0, room)}…` : text;
    shown.push(h("span", kind ? { class: kind } : null, part));
    room -= text.length;
    if (room <= 0) break;
  }
  return shown;
}

/** Formats a value according to its kind. @param {any} value @param {string} name the field name */
export function worded(value, name) {
  if (isTime(value)) return at(value);
  if (isDay(value)) return day(value);
  return isNumber(value) && kindOf(name, [value]) === "amount" ? amount(value) : plain(value);
}

/** Summarizes a state's most informative fields on one line. @param {any} state */
export function gist(state) {
  const all = [...flatten(state)].filter(([pointer, value]) => pointer !== "" && !isEmpty(value));
  const members = all.map(([pointer, value]) => ({
    name: dotted(pointer),
    value,
    kind: kindOf(dotted(pointer), [value]),
  }));
  const first = ranked(members).filter(({ kind }, i, some) => some.findIndex((one) => one.kind === kind) > i - 2);
  return first
    .slice(0, 5)
    .map(({ name, value, kind }) => [
      h("b", null, shortened(name, 40)),
      " ",
      kind === "state" ? stateBadge(value) : h("bdi", null, shortened(worded(value, name), 60)),
      "  ",
    ]);
}

/** The beginning of an object in one line: names and values without quotes. @param {any} value @param {number} [room] */
export function line(value, room = 300) {
  if (!isObject(value)) return [shortened(plain(value), room)];
  if (Object.keys(value).length === 0) return [];
  const shown = [];
  for (const [pointer, one] of flatten(value)) {
    if (room <= 0) return [...shown, "…"];
    const name = shortened(dotted(pointer), 80);
    const text = shortened(worded(one, name), room);
    shown.push(h("b", null, name), " ", h("bdi", null, text), "  ");
    room -= name.length + text.length;
  }
  return shown;
}

/**
 * A button that downloads a text, or an asynchronous function's result, as a file.
 * @param {string | (() => string | Promise<string>)} content
 * @param {string} file
 * @param {string} name
 */
export function saves(content, file, name) {
  return h("button", { type: "button", click: save }, name);
  async function save() {
    const text = typeof content === "string" ? content : await content();
    const url = URL.createObjectURL(new Blob([text]));
    h("a", { href: url, download: file }).click();
    setTimeout(() => URL.revokeObjectURL(url), 60_000);
  }
}
