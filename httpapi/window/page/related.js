// What belongs to a stream: the rows that have its name, and the streams that share its tags.
import { links, to } from "./address.js";
import { ask, Problem, path } from "./api.js";
import { h } from "./dom.js";
import { afterwards } from "./later.js";
import { mayReadAll, parts } from "./rights.js";
import { line } from "./value.js";
import { number } from "./words.js";

/** @typedef {import("./feed.js").Event} Event @typedef {import("./main.js").Identity} Identity */

const tagsShown = 4;
const streamsShown = 5; // of each category
const looked = 500; // the newest events of a tag

/** The tags by which the adapters for LangGraph find the parts of a thread. */
const ofThread = { types: /^(Checkpoint|Writes|Part)Saved$/, tags: /^(namespace|checkpoint|writes|once):/ };

/** The tag of each event that a command to a process has appended. */
export const toldTag = "told-by:person";
const ofProcess = ["waits-for:row", toldTag];

/** The tags that say what an event is about, without those that Cairn adds for its own use. @param {{ type: string, tags?: string[] }} event */
export const subjectsOf = ({ type, tags = [] }) =>
  tags.filter((tag) => !ofProcess.includes(tag) && !(ofThread.types.test(type) && ofThread.tags.test(tag)));

/** @param {string} stream */
export const categoryOf = (stream) => stream.split("-", 1)[0] ?? stream;

/** A refusal is no answer; other errors go on. @param {unknown} error */
export function noneIfRefused(error) {
  if (error instanceof Problem) return null;
  throw error;
}

/**
 * The events of a query in all parts of the log that a token may read.
 * @param {Record<string, any>} query
 * @param {Identity} who
 * @param {AbortSignal} signal
 * @returns {Promise<{ events: Event[], more: boolean }>}
 */
export async function readable(query, who, signal) {
  const filters = mayReadAll(who) ? [{}] : parts(who).map(({ filter }) => filter);
  const pages = await Promise.all(
    filters.map((filter) => ask("/v1/events", { query: { ...filter, ...query, consistency: "local" }, signal })),
  );
  const events = new Map(pages.flatMap((page) => page.events).map((event) => [event.position, event])); // parts may overlap
  return { events: [...events.values()], more: pages.some((page) => page.next) };
}

/**
 * The rows whose key is the name of a stream. That of the projection which is called like its category comes first.
 * @param {string} stream
 * @param {Identity} who
 * @param {AbortSignal} signal
 * @returns {Promise<(import("./projectionrows.js").Row & { projection: string })[]>}
 */
export async function rowsNamed(stream, who, signal) {
  const query = { consistency: "local" };
  let names = who.projections ?? [];
  if (mayReadAll(who) || names.includes("*")) {
    /** @type {{ name: string, state: string }[]} */
    const all = (await ask("/v1/projections", { query, signal }).catch(noneIfRefused))?.projections ?? [];
    names = all.filter(({ state }) => state !== "building").map(({ name }) => name);
  }
  const found = await Promise.all(
    names.map(async (projection) => {
      const request = { query: { ...query, prefix: stream, limit: 1 }, signal };
      const row = (await ask(path`/v1/projections/${projection}/rows`, request).catch(noneIfRefused))?.rows[0];
      return row?.key === stream ? [{ ...row, projection }] : [];
    }),
  );
  const isOwn = (/** @type {{ projection: string }} */ row) => Number(row.projection.startsWith(categoryOf(stream)));
  return found.flat().sort((a, b) => isOwn(b) - isOwn(a));
}

/** The other streams that have one of some tags. @param {string} stream @param {string[]} tags @param {Identity} who @param {AbortSignal} signal */
export async function sharing(stream, tags, who, signal) {
  const lines = await Promise.all(
    tags.slice(0, tagsShown).map(async (tag) => {
      const { events, more } = await readable({ tag, order: "desc", limit: looked, preview: 1 }, who, signal);
      const others = [...new Set(events.map((event) => event.stream))].filter((name) => name !== stream);
      const categories = [...new Set(others.map(categoryOf))].sort();
      const address = (/** @type {string | null} */ category) => to(["log"], { tag, category });
      return h(
        "div",
        null,
        h("dt", null, h("a", { href: address(null), class: "mono" }, h("bdi", null, tag))),
        h(
          "dd",
          null,
          categories.map((category) =>
            kind(
              others.filter((name) => categoryOf(name) === category),
              address(category),
              who,
              signal,
            ),
          ),
          (more || others.length === 0) &&
            h(
              "p",
              { class: "note" },
              more
                ? `Only its newest ${looked} events were looked at.`
                : `No other stream${mayReadAll(who) ? "" : " that your token may read"}.`,
            ),
        ),
      );
    }),
  );
  return (
    lines.length > 0 && [
      h("h2", null, "With the same tag"),
      h("dl", { class: "sharing" }, lines),
      tags.length > tagsShown &&
        h("p", { class: "note" }, `These are the newest ${tagsShown} of its ${number(tags.length)} tags.`),
    ]
  );
}

/** Streams of one category. A single one says what it is now. @param {string[]} streams @param {string} all the address of all @param {Identity} who @param {AbortSignal} signal */
function kind(streams, all, who, signal) {
  const [first = ""] = streams;
  const stateNow = async () => {
    const [row] = await rowsNamed(first, who, signal);
    const { state } = row ?? (await ask(path`/v1/streams/${first}/state`, { query: { consistency: "local" }, signal }));
    return line(state, 80);
  };
  return h(
    "p",
    null,
    streams
      .slice(0, streamsShown)
      .map((name) => [h("a", { href: links.stream(name), class: "mono whole" }, h("bdi", null, name)), " "]),
    streams.length > streamsShown && h("a", { href: all }, `and ${number(streams.length - streamsShown)} more`),
    streams.length === 1 && afterwards(stateNow()),
  );
}
