// Finds data related to a stream: rows keyed by its name, and events that share its tags.
import { ask, noneIfRefused, path } from "./api.js";
import { stateAsOf } from "./asof.js";
import { categoryOf } from "./named.js";
import { mayListProjections, mayReadAll, parts } from "./rights.js";

/** @typedef {import("./feed.js").Event} Event @typedef {import("./main.js").Identity} Identity */

/** The tags by which the adapters for LangGraph find the parts of a thread. */
const ofThread = { types: /^(Checkpoint|Writes|Part)Saved$/, tags: /^(namespace|checkpoint|writes|once):/ };

/** The tag on events appended by an operator's command to a workflow. */
export const toldTag = "told-by:person";
const ofProcess = ["waits-for:row", toldTag];

/** An event's application tags, excluding Cairn's internal tags. @param {{ type: string, tags?: string[] }} event */
export const subjectsOf = ({ type, tags = [] }) =>
  tags.filter((tag) => !ofProcess.includes(tag) && !(ofThread.types.test(type) && ofThread.tags.test(tag)));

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

/** The projections whose rows a token may read. @param {Identity} who @param {AbortSignal} signal */
export async function projectionsOf(who, signal) {
  if (!mayListProjections(who)) return who.projections ?? [];
  const found = await ask("/v1/projections", { query: { consistency: "local" }, signal }).catch(noneIfRefused);
  /** @type {{ name: string, state: string }[]} */
  const all = found?.projections ?? [];
  return all.filter(({ state }) => state !== "building").map(({ name }) => name);
}

/**
 * The rows keyed by a stream's name. The projection named after the stream's category comes first.
 * @param {string} stream
 * @param {string[]} projections
 * @param {string} time the point in time to read, or "" for now
 * @param {AbortSignal} signal
 * @returns {Promise<(import("./projectionrows.js").Row & { projection: string })[]>}
 */
export async function rowsNamed(stream, projections, time, signal) {
  const request = { query: { prefix: stream, limit: 1, ...stateAsOf(time), consistency: "local" }, signal };
  const found = await Promise.all(
    projections.map(async (projection) => {
      const row = (await ask(path`/v1/projections/${projection}/rows`, request).catch(noneIfRefused))?.rows[0];
      return row?.key === stream ? [{ ...row, projection }] : [];
    }),
  );
  const isOwn = (/** @type {{ projection: string }} */ row) => Number(row.projection.startsWith(categoryOf(stream)));
  return found.flat().sort((a, b) => isOwn(b) - isOwn(a));
}
