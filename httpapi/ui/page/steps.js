// Loads the events that produced a state, as the steps of its slider.

import { ask, Problem, path } from "./api.js";
import { fold } from "./merge.js";
import { number } from "./words.js";

/**
 * @typedef {{ position: number, version: number, stream: string, type: string, time: string, by?: string, state?: any, before?: any, ended?: boolean,
 *   event?: import("./feed.js").Event }} Step
 *   state: after the event, if it is known; before: what the event changed, unless the step before it has that; ended: the event ended the row
 * @typedef {{ steps: Step[], earlier: boolean, deleted: string, stoppedAt?: number | undefined, omits?: import("./dom.js").Child }} Steps oldest first; earlier: there are more before them;
 *   deleted: a notice about deleted earlier events; stoppedAt: the position at which a row failed; omits: a notice about other
 *   events that are not among the steps
 */

const usual = 500;

/**
 * Returns how many steps a view loads: the default, or the node's maximum page size.
 * @param {import("./address.js").Place} place
 */
export const stepsWanted = (place) => (place.query.has("all") ? 10_000 : usual);

const preview = 4000; // bytes of each event's data

/**
 * The last events of a stream, up to a position.
 * @param {string} stream
 * @param {number} until 0 = the newest
 * @param {number} most
 * @param {AbortSignal} signal
 * @returns {Promise<Steps>}
 */
export async function ofStream(stream, until, most, signal) {
  const query = { order: "desc", limit: most, preview, at_position: until || null, consistency: "local" };
  const { events, next } = await ask(path`/v1/streams/${stream}/events`, { query, signal });
  /** @type {Step[]} */
  const steps = events.reverse().map((/** @type {import("./feed.js").Event} */ event) => ({
    position: event.position,
    version: event.version,
    stream: event.stream,
    type: event.type,
    time: event.time,
    by: event.by,
    event,
  }));
  const first = steps[0];
  if (first) {
    const at = { at_position: first.position, consistency: "local" };
    fold(steps, (await ask(path`/v1/streams/${stream}/state`, { query: at, signal })).state);
    if (next === undefined) first.before = {};
  }
  const before = (first?.version ?? 1) - 1;
  const isCut = next === undefined && before > 0;
  const deleted = !isCut
    ? ""
    : before === 1
      ? "Version 1 was deleted."
      : `Versions 1 to ${number(before)} were deleted.`;
  return { steps, earlier: next !== undefined, deleted };
}

/**
 * Returns the last events of a row up to a position. Row history can only be read forwards, so this searches for a
 * start position near the end.
 * @param {string} projection
 * @param {string} key
 * @param {number} until 0 = the newest
 * @param {number} most
 * @param {AbortSignal} signal
 * @returns {Promise<Steps>}
 */
export async function ofRow(projection, key, until, most, signal) {
  const row = path`/v1/projections/${projection}/rows/${key}`;
  const now = await rowAt(row, until, signal);
  const events = now?.events ?? Number.POSITIVE_INFINITY; // an ended row is read from its first event
  const end = now?.position ?? (until || Number.POSITIVE_INFINITY);
  const part = now ? Math.min(1, (0.8 * most) / events) : 1;
  for (let back = end * part; ; back *= 4) {
    const begin = now ? Math.max(0, Math.floor(end - back)) : 0;
    const steps = await between(row, begin, end, signal);
    if (begin === 0 || steps.length >= Math.min(most > usual ? most : 50, events)) {
      const last = steps.slice(-most);
      const earlier = begin > 0 || last.length < steps.length;
      const life = last.length - 1 - last.findLastIndex((step) => step.ended);
      const deleted =
        !earlier && now && life < events
          ? "Some of its events were deleted. The row still includes their effects."
          : "";
      return { steps: last, earlier, deleted, stoppedAt: now?.failed?.position };
    }
  }
}

/** The events of a row after a position and up to another. @param {string} row @param {number} begin @param {number} end @param {AbortSignal} signal */
async function between(row, begin, end, signal) {
  /** @type {Step[]} */
  const steps = [];
  for (let after = begin; after !== undefined;) {
    const query = { after, limit: 1000, preview, consistency: "local" };
    const { history, next } = await ask(`${row}/history`, { query, signal });
    steps.push(...history.filter((/** @type {Step} */ step) => step.position <= end));
    after = next > end ? undefined : next;
  }
  return steps;
}

/** A row, or null if there is none at that moment. @param {string} row @param {number} until @param {AbortSignal} signal */
async function rowAt(row, until, signal) {
  try {
    return await ask(row, { query: { at_position: until || null, consistency: "local" }, signal });
  } catch (error) {
    if (error instanceof Problem && error.code === "not-found") return null;
    throw error;
  }
}

/**
 * Returns a function that polls the position of a row's newest event, including one that ended the row. The position is
 * 0 if the row never existed.
 * @param {string} projection
 * @param {string} key
 * @param {AbortSignal} signal
 */
export function newestOfRow(projection, key, signal) {
  const row = path`/v1/projections/${projection}/rows/${key}`;
  let ended = 0; // the last position of a row that has ended
  return async () => {
    const now = ended === 0 && (await rowAt(row, 0, signal));
    if (now) return now.position;
    const last = (await between(row, ended, Number.POSITIVE_INFINITY, signal)).at(-1);
    ended = last?.ended || !last ? (last?.position ?? ended) : 0;
    return last?.position ?? ended;
  };
}

/**
 * Merges the steps of a stream with those of its row, and gives each step the row's state.
 * @param {Steps} stream
 * @param {Steps} row
 * @returns {Steps}
 */
export function withRow(stream, row) {
  const folded = new Map(row.steps.map((step) => [step.position, step]));
  const others = stream.steps
    .filter(({ position }) => !folded.has(position))
    .map(({ before: _, state: __, ...step }) => step);
  /** @type {Step[]} */
  const steps = [...row.steps, ...others].sort((a, b) => a.position - b.position);
  for (const [i, step] of steps.entries()) if (!folded.has(step.position)) step.state = steps[i - 1]?.state;
  const known = Math.max(...[stream, row].map(({ earlier, steps }) => (earlier ? (steps[0]?.position ?? 0) : 0)));
  return {
    steps: steps.filter(({ position }) => position >= known),
    earlier: stream.earlier || row.earlier,
    deleted: stream.deleted || row.deleted,
  };
}
