// Converts log filters between the text that the user types and the parameters of the URL and the API.

import { clusterTime } from "./clock.js";
import { endOfDay, isDay } from "./words.js";

/** Maps filter keywords to the parameters of GET /v1/events. */
const parameters = /** @type {const} */ ({
  stream: "stream_prefix",
  category: "category",
  type: "type",
  tag: "tag",
  correlation: "correlation_id",
  causation: "causation_id",
  since: "from_time",
  until: "to_time",
  system: "system",
});
const repeated = ["type", "tag"];
const times = ["from_time", "to_time"];

/** @typedef {Record<string, string[]>} Filter Values by parameter name. */

/** Extracts the filter from URL parameters. @param {URLSearchParams} query @returns {Filter} */
export function filterIn(query) {
  /** @type {Filter} */
  const filter = {};
  for (const name of Object.values(parameters)) {
    const values = query.getAll(name).filter(Boolean);
    if (values.length > 0) filter[name] = values;
  }
  return filter;
}

/** Returns the URL parameters that the Log view does not recognize. @param {URLSearchParams} query */
export const unknownIn = (query) =>
  [...query.keys()].filter((name) => ![...Object.values(parameters), "event"].includes(name));

/** Encodes a filter as URL parameters. @param {Filter} filter */
export function queryOf(filter) {
  return new URLSearchParams(
    Object.entries(filter).flatMap(([name, values]) =>
      values.map((value) => /** @type {[string, string]} */ ([name, value])),
    ),
  );
}

/** Formats a filter as the user would type it. @param {Filter} filter */
export function textOf(filter) {
  return Object.entries(parameters)
    .flatMap(([word, name]) =>
      (filter[name] ?? []).map((value) => {
        const text = times.includes(name) ? local(value) : value;
        const quoted = /[\s"=<>]/.test(text) ? JSON.stringify(text) : text;
        return name === "stream_prefix" && !text.includes(":") ? quoted : `${word}:${quoted}`;
      }),
    )
    .join(" ");
}

/**
 * Parses a typed filter. A word without a colon is a stream name prefix.
 * @param {string} text
 * @returns {Filter}
 * @throws {SyntaxError} with a suggested correction
 */
export function read(text) {
  /** @type {Filter} */
  const filter = {};
  for (const [, word, quoted, bare] of text.matchAll(/(?:([a-z]+):)?(?:("(?:[^"\\]|\\.)*")|(\S+))/g)) {
    let value = quoted ? JSON.parse(quoted) : /** @type {string} */ (bare);
    /** @type {string} */
    const name = word && Object.hasOwn(parameters, word) ? parameters[/** @type {"type"} */ (word)] : "stream_prefix";
    if (name === "stream_prefix" && word !== "stream" && !quoted && /[=<>]/.test(value)) {
      throw new SyntaxError(
        `“${value}” is not a valid filter. Use a colon, as in tag:customer:9. To search event data, use Find anything. To compare values, use a projection's table.`,
      );
    }
    if (name === "stream_prefix" && word && word !== "stream") value = `${word}:${value}`;
    if (name === "stream_prefix") value = value.replace(/\*$/, "");
    if (times.includes(name)) value = moment(value, name === "to_time");
    if (filter[name] && !repeated.includes(name)) throw new SyntaxError(`Only one ${word ?? "stream"} at a time.`);
    filter[name] = [...(filter[name] ?? []), value];
  }
  return filter;
}

/**
 * Converts a typed time, such as 14:30, 2h, yesterday, 2026-12-21 or 2026-12-21T14:30, to RFC 3339.
 * @param {string} text
 * @param {boolean} [isEnd] whether a day means its end, as after until, and not its beginning
 */
export function moment(text, isEnd = false) {
  const now = new Date(clusterTime());
  const ago = /^(\d+)(s|m|h|d|w)$/.exec(text);
  const clock = /^(\d{1,2}):(\d\d)(?::(\d\d))?$/.exec(text);
  const midnight = new Date(now.getFullYear(), now.getMonth(), now.getDate());
  let time = new Date(isDay(text.slice(0, 10)) ? (text.length === 10 ? `${text}T00:00` : text) : Number.NaN);
  if (ago)
    time = new Date(
      now.getTime() -
        Number(ago[1]) * { s: 1, m: 60, h: 3600, d: 86400, w: 604800 }[/** @type {"s"} */ (ago[2])] * 1000,
    );
  if (clock) time = new Date(new Date(midnight).setHours(Number(clock[1]), Number(clock[2]), Number(clock[3] ?? 0)));
  if (text === "today") time = midnight;
  if (text === "yesterday") time = new Date(new Date(midnight).setDate(midnight.getDate() - 1));
  if (Number.isNaN(time.getTime())) {
    throw new SyntaxError(`“${text}” is not a valid time. Use 14:30, 2h, yesterday or 2026-12-21T14:30.`);
  }
  const isWholeDay = /^(today|yesterday|\d{4}-\d\d-\d\d)$/.test(text);
  return (isWholeDay && isEnd ? endOfDay(time) : time).toISOString();
}

/** Formats a time in the user's time zone, in a format that moment accepts. @param {string} iso */
function local(iso) {
  const time = new Date(iso);
  if (Number.isNaN(time.getTime())) return iso;
  return new Date(time.getTime() - time.getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
}
