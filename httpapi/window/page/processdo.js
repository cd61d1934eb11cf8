// What a person can do with a process. These are the events and requests of ‘cairn process’: see internal/flow/DESIGN.md.
import { act } from "./act.js";
import { ask, Problem, path } from "./api.js";
import { h } from "./dom.js";
import { parse, write } from "./json.js";
import { decide } from "./parked.js";
import { subjectsOf } from "./related.js";

/** @typedef {import("./processes.js").Process} Process */

/** @param {Record<string, any>} event */
const append = (event) => ask("/v1/append", { method: "POST", body: write({ events: [event] }) });

/** Appends to the stream of a process, with the tags of its other events, so that an erasure by tag finds it. @param {Process} process @param {Record<string, any>} event */
async function appendTo({ key: stream }, event) {
  const { events } = await ask(path`/v1/streams/${stream}/events`, { query: { order: "desc", limit: 1, preview: 1 } });
  await append({ ...event, stream, tags: events[0] ? subjectsOf(events[0]) : [] });
}

/** @param {Process} process */
function wake({ group, tag, state: { waiting } }) {
  const id = waiting?.until ? { id: waiting.id } : {}; // with the id of the wait it says that the time is up
  return append({ stream: group, type: `${group}.Woken`, data: null, tags: [tag], ...id });
}

/** @param {Process} process @param {string} reason */
async function end(process, reason) {
  const { group, state, open } = process;
  await appendTo(process, { type: `${group}.Ended`, data: reason ? { failure: reason } : {} });
  if (open.length > 0) await decide(group, "drop", open);
  if (!state.waiting?.until) return;
  // Only after Ended: cancelling the timer of a process that still waits would wake it.
  try {
    await ask(path`/v1/timers/${`${state.waiting.id}/0`}`, { method: "DELETE" });
  } catch (error) {
    if (!(error instanceof Problem)) throw error; // a refusal does no harm: the timer would find the process ended
  }
}

/** @param {Process} process @param {Record<string, any>} [event] says what became of a step */
async function retry(process, event) {
  if (event) await appendTo(process, event);
  await decide(process.group, "retry", process.open);
}

/** @param {string} text */
function resultOf(text) {
  try {
    return parse(text);
  } catch {
    throw new Error('The result must be JSON, such as "14A" with its quotes, or null.');
  }
}

/**
 * The buttons that fit the state of a process.
 * @param {Process} process
 * @param {() => Promise<Process | undefined>} current reads it again
 * @param {() => void} changed
 * @param {boolean} [withReason] whether one can say why it is ended
 */
export function processButtons(process, current, changed, withReason) {
  const { key: about, group, state, needs, open } = process;
  /** Does something, unless the process has gone on since the page showed it. @param {(now: Process) => Promise<any>} deed */
  const doing = (deed) => async () => {
    const now = await current();
    if (!now || write(now.state) !== write(state) || now.open.length < open.length) {
      throw new Error("It has gone on meanwhile. Look again.");
    }
    await deed(now);
    changed();
  };
  const field = (/** @type {string} */ name) =>
    h("input", { name, placeholder: name, "aria-label": `${name}: ${about}`, autocomplete: "off" });
  const [result, reason] = [field("Its result, as JSON"), field("Why it ends")];
  const unsure = needs === undefined ? undefined : state.doing;
  const goesOn = { about, done: `${about} goes on.` };
  return h(
    "p",
    { class: "buttons" },
    needs === undefined && state.waiting && act("Wake", doing(wake), { about, done: `${about} was woken.` }),
    unsure
      ? [
          act(
            "It has not happened",
            doing((now) => retry(now, { type: `${group}.NotDone`, data: { id: unsure.id } })),
            { ...goesOn, sure: `Do ${unsure.step} again` },
          ),
          result,
          act(
            "It has happened",
            doing((now) => retry(now, { type: unsure.step, id: unsure.id, data: resultOf(result.value) })),
            goesOn,
          ),
        ]
      : open.length > 0 && act("Retry", doing(retry), goesOn),
    withReason && reason,
    act(
      "End",
      doing((now) => end(now, reason.value.trim())),
      { about, sure: "End it, and undo nothing", done: `${about} has ended.` },
    ),
  );
}
