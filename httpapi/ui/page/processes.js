// The processes (durable workflows) of a consumer group and their status. See feature/process/DESIGN.md.

import { links } from "./address.js";
import { ask, cursorOf, noneIfRefused, Problem, path, wholeList } from "./api.js";
import { badge } from "./badge.js";
import { h } from "./dom.js";
import { isObject } from "./json.js";
import { processButtons } from "./processdo.js";
import { at, count, distance, exactly, shortened } from "./words.js";

/**
 * @typedef {{ begun: string, since: string, steps: number, did?: string[], failure?: string, doing?: { id: string, step: string },
 *   waiting?: { id: string, for?: string[], until?: string } }} State
 * @typedef {{ key: string, state: State, group: string, tag: string, open: number[], needs?: string | undefined,
 *   again?: string | undefined, isIdle: boolean, mayBeParked: boolean, cancelled?: string, unresolved?: Unresolved }} Process key: its stream; open: positions of its events that are parked or delayed; needs: why it needs
 *   intervention; again: when and why a step is retried; isIdle: its group has no worker, or is paused or held;
 *   mayBeParked: its group has parked events that were not loaded, for example for lack of permission;
 *   cancelled: the reason of a cancellation that workers have yet to carry out; unresolved: set if it is parked at `state.doing`
 * @typedef {keyof typeof remedies} Unresolved
 */

/** The ways in which a started step can lack an outcome, and what the operator should do about each. */
const remedies = {
  unknown: "Find out whether the step ran, and record that.",
  repeatable: "Fix the cause and retry, which runs the step again with the same idempotency key.",
  ran: "The step cannot be repeated, so enter a result that can be stored.",
  doubtful: "Correct the program and retry, or run the step anyway.",
  compensation: "Fix the cause and retry, or compensate manually and enter the result.",
};

/**
 * Classifies a started step by the metadata of its Started event, which feature/process/format.go describes.
 * @param {{ doubt?: boolean, repeatable?: boolean, ran?: boolean, undoes?: boolean }} meta
 * @returns {Unresolved}
 */
function unresolvedOf({ doubt, repeatable, ran, undoes }) {
  if (doubt) return "doubtful";
  if (repeatable) return undoes && !ran ? "compensation" : "repeatable";
  return ran ? "ran" : "unknown";
}

/** Matches the CLI instructions that end a node's reason. The page has buttons instead. */
const instructions = /\. (Correct the program|Find out|Do it by hand), and type cairn (process|workflow) retry .*$/s;
const retryCommand = /, and type cairn (process|workflow) retry .*$/s;

/** Removes the CLI instructions from the reason of a failed attempt. @param {string} reason */
export const withoutCommand = (reason) => reason.replace(instructions, "").replace(retryCommand, "");

const beyond = 50; // maximum number of parked or retrying processes added to the first page of rows

/** @param {import("./groups.js").Group} group */
export const runsProcesses = ({ name, match }) => (match?.types ?? []).includes(`${name}.Woken`);

/** Returns the tag of the process that owns a stream. @param {{ name: string, key?: string }} group @param {string} stream */
export const tagOf = ({ name, key = "" }, stream) => `${key.replace("tag:", "")}:${stream.slice(name.length + 1)}`;

const counted = 100; // maximum number of processes read for a count

/**
 * Counts the unfinished processes of a group, or returns "" if its projection cannot be read. A process that waits has no
 * event in the group's backlog, and one whose first step keeps failing has no row.
 * @param {import("./groups.js").Group} group
 * @param {AbortSignal} signal
 */
export async function countProcesses(group, signal) {
  const { name, delayed = 0, parked } = group;
  const query = { limit: counted, consistency: "local" };
  /** @type {{ rows: { state: State }[], next?: string } | null} */
  const page = await ask(path`/v1/projections/${name}/rows`, { query, signal }).catch((error) => {
    if (error instanceof Problem) return null;
    throw error;
  });
  if (!page) return "";
  if (page.next) return `More than ${page.rows.length} unfinished`;
  if (delayed + parked > beyond) return "Many are retrying or parked";
  const all = delayed + parked > 0 ? (await processesOf(group, signal)).running : page.rows;
  const retrying = all.filter((one) => "again" in one && one.again).length;
  const waiting = all.filter((one) => one.state?.waiting && !("again" in one && one.again)).length;
  // A process whose start event is still in the backlog or in flight has no row yet.
  if (all.length === 0) return group.waiting + group.under_way > 0 ? "Events await processing" : "None unfinished";
  return `${all.length} unfinished: ${waiting} waiting${retrying > 0 ? `, ${retrying} retrying` : ""}`;
}

/**
 * Returns the first page of active processes, with those that need intervention first, and reports whether there are
 * more.
 * @param {import("./groups.js").Group} group
 * @param {AbortSignal | undefined} signal
 * @param {string} [only] the stream of one process. The read is linearizable, because the user may act on it.
 * @returns {Promise<{ running: Process[], more: boolean }>}
 */
export async function processesOf({ name, key = "", unattended, paused, held, parked: allParked }, signal, only) {
  const consistency = only ? null : "local";
  /** Fetches a resource, or returns {} if it is missing or forbidden. @param {string} at @param {Record<string, any>} query */
  const read = async (at, query) => {
    try {
      return await ask(at, { query: { ...query, consistency }, signal });
    } catch (error) {
      if (error instanceof Problem && [403, 404].includes(error.status)) return {}; // a worker without permission to define the projection did not create it
      throw error;
    }
  };
  let hasAllParked = false;
  /**
   * Fetches parked or delayed events: all pages for a single process, otherwise only the first.
   * @param {"parked" | "delayed"} what
   * @returns {Promise<{ position: number, key?: string, reason?: string, until?: string }[]>}
   */
  const events = async (what) => {
    const all = [];
    for (let after; ;) {
      const page = await read(`${path`/v1/groups/${name}`}/${what}`, { after, limit: 1000 });
      all.push(...(page[what] ?? []));
      if (what === "parked") hasAllParked = "parked" in page && !page.next;
      if (!page.next || !only) return all;
      after = cursorOf(page.next);
    }
  };
  const [{ rows = [], next }, parked, delayed, cancellations] = await Promise.all([
    read(path`/v1/projections/${name}/rows`, { prefix: only, limit: only ? 1 : 100 }),
    events("parked"),
    events("delayed"),
    wholeList("cancellations", (paging) => read(path`/v1/processes/${name}/cancellations`, paging)),
  ]);
  /** Returns the row of a process that the first page lacks, or {} if it has finished. @param {string} stream */
  const rowOf = async (stream) => {
    const row = next && !only ? await read(path`/v1/projections/${name}/rows/${stream}`, {}) : {};
    return !row.key && (await isMissing(stream, consistency, signal)) ? { key: stream, state: unrecorded } : row;
  };
  const troubled = new Set(
    [...parked, ...delayed].flatMap(({ key: tag }) => (tag ? [`${name}-${tag.slice(tag.indexOf(":") + 1)}`] : [])),
  );
  const unlisted = [...troubled].filter(
    (stream) => (!only || stream === only) && !rows.some((/** @type {Process} */ row) => row.key === stream),
  );
  const found = await Promise.all(unlisted.slice(0, beyond).map(rowOf));
  rows.push(...found.filter((row) => row.key));
  /** @type {Process[]} */
  const running = rows
    .filter((/** @type {Process} */ row) => !only || row.key === only)
    .map((/** @type {Process} */ { key: stream, state }) => {
      const tag = tagOf({ name, key }, stream);
      const [waits, fails] = [parked.filter((one) => one.key === tag), delayed.filter((one) => one.key === tag)];
      const why = (/** @type {{ reason?: string }} */ { reason }) =>
        shortened(
          (state.doing ? reason?.replace(instructions, "") : reason?.replace(retryCommand, ", and retry.")) ??
            "the worker gave no reason",
          only ? 2000 : 200,
        );
      const open = [...waits, ...fails].map(({ position }) => position);
      const again = fails[0] && `will be retried at ${at(fails[0].until ?? "")}: ${why(fails[0])}`;
      return {
        key: stream,
        state,
        group: name,
        tag,
        open,
        needs: waits[0] && why(waits[0]),
        again,
        cancelled: cancellations.find((/** @type {{ process: string }} */ one) => one.process === tag)?.reason,
        isIdle: Boolean(unattended || paused || held),
        mayBeParked: allParked > 0 && !hasAllParked,
      };
    });
  const atStep = running.filter(({ needs, state }) => needs !== undefined && state.doing);
  await Promise.all(
    atStep.map(async (process) => {
      const query = { type: `${name}.Started`, order: "desc", limit: 1 };
      const { events: [started] = [] } = await read(path`/v1/streams/${process.key}/events`, query);
      process.unresolved = unresolvedOf(started?.meta ?? {});
    }),
  );
  // Sort parked processes first, followed by those that are retrying.
  running.sort(
    (a, b) =>
      Number(b.needs !== undefined) - Number(a.needs !== undefined) ||
      Number(Boolean(b.again)) - Number(Boolean(a.again)),
  );
  return { running, more: next !== undefined || unlisted.length > beyond };
}

/** The state of a process whose first step has no outcome yet, so that it has neither a stream nor a row. @type {State} */
const unrecorded = { begun: "", since: "", steps: 0 };

/**
 * Reports whether a stream is known not to exist.
 * @param {string} stream @param {string | null} consistency @param {AbortSignal | undefined} signal
 */
async function isMissing(stream, consistency, signal) {
  try {
    await ask(path`/v1/streams/${stream}/events`, { query: { limit: 1, preview: 1, consistency }, signal });
    return false;
  } catch (error) {
    if (error instanceof Problem && [403, 404].includes(error.status)) return error.status === 404;
    throw error;
  }
}

/** Reports whether a projection row describes a process. @param {any} state */
export const isProcess = (state) => isObject(state) && ["begun", "since", "steps"].every((name) => name in state);

/** Describes the current activity of a process. @param {State} state */
function doing({ waiting, doing, failure, did = [] }) {
  if (doing) return `is running ${doing.step}, which can't be repeated`;
  if (!waiting) return failure ? `${did.at(-1)} has failed: ${failure}` : "is running";
  const until = waiting.until ? ` until ${at(waiting.until)}` : "";
  return waiting.for?.length ? `waits for ${waiting.for.join(" or ")}${until}` : `sleeps${until}`;
}

/** Describes a process from its row alone, which does not show whether it is running or parked. @param {State} state */
export function recorded(state) {
  if (state.doing) return `has started ${state.doing.step}`;
  return state.waiting ? doing(state) : "has not finished";
}

/**
 * Renders the current status of a process on one line.
 * @param {string} name of its group
 * @param {string} stream
 * @param {State} state is shown if the token may not read the group
 * @param {AbortSignal} signal
 */
export async function statusLine(name, stream, state, signal) {
  const group = await ask(path`/v1/groups/${name}`, { query: { consistency: "local" }, signal }).catch(noneIfRefused);
  const process = group && (await processOf(group, stream, signal).catch(noneIfRefused));
  if (!process) return recorded(state);
  const { word, tone, text } = standing(process);
  return [tone === "warn" && [badge(word, tone), " "], text];
}

/**
 * Returns the status of a process as a badge word and as a sentence.
 * @param {Process} process
 * @param {string} [subject] with which the sentence begins
 * @returns {{ word: string, tone: import("./badge.js").Tone, text: string }}
 */
export function standing({ state, needs, again, isIdle, mayBeParked, unresolved }, subject = "") {
  if (needs !== undefined) {
    const remedy = unresolved ? `. ${remedies[unresolved]}` : "";
    return { word: "parked", tone: "warn", text: `${subject}needs intervention: ${needs}${remedy}` };
  }
  if (again) return { word: "retrying", tone: "warn", text: `${subject}${again}` };
  if (mayBeParked) {
    const text = `${subject}${recorded(state)}. It may be parked: its group has parked events that are not visible here.`;
    return { word: "unfinished", tone: "plain", text };
  }
  if (state.waiting) return { word: "waiting", tone: "going", text: `${subject}${doing(state)}` };
  if (isIdle) return { word: "stalled", tone: "warn", text: `${subject}waits for a worker` };
  return { word: "running", tone: "good", text: `${state.failure && !state.doing ? "" : subject}${doing(state)}` };
}

/** @param {import("./groups.js").Group} group @param {string} stream @param {AbortSignal} [signal] */
export const processOf = async (group, stream, signal) => (await processesOf(group, signal, stream)).running[0];

/** @param {boolean} mayAct */
export const processHead = (mayAct) =>
  h(
    "thead",
    null,
    h(
      "tr",
      null,
      ["Workflow", "State", "Now", "Since", ...(mayAct ? ["Actions"] : [])].map((name) =>
        h("th", { scope: "col" }, name),
      ),
    ),
  );

/** @param {Process} process @param {import("./groups.js").Group} group @param {boolean} mayAct @param {() => void} changed */
export function processRow(process, group, mayAct, changed) {
  const { since, steps, did = [] } = process.state;
  const { word, tone, text } = standing(process);
  return h(
    "tr",
    null,
    h("th", { scope: "row", class: "mono" }, h("a", { href: links.stream(process.key) }, h("bdi", null, process.key))),
    h("td", null, badge(word, tone), process.cancelled !== undefined && [" ", badge("being cancelled", "warn")]),
    h(
      "td",
      null,
      text,
      process.cancelled && h("p", null, `It was cancelled: ${process.cancelled}`),
      h("p", { class: "note" }, did.length > 0 ? `Earlier steps: ${did.join(", ")}` : count(steps, "step")),
    ),
    h("td", null, since && h("time", { datetime: since, title: exactly(since) }, distance(since))),
    mayAct &&
      h(
        "td",
        null,
        processButtons(process, () => processOf(group, process.key), changed),
      ),
  );
}
