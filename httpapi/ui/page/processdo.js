// Operator commands for a process. The node validates each command and describes its effect; see
// feature/process/DESIGN.md.

import { act } from "./act.js";
import { report } from "./announce.js";
import { ask, path } from "./api.js";
import { h } from "./dom.js";
import { parse, write } from "./json.js";
import { at } from "./words.js";

/** @typedef {import("./processes.js").Process} Process */

/** @param {string} text */
function resultOf(text) {
  try {
    return parse(text);
  } catch {
    throw new Error('The result must be JSON, such as "14A" with its quotes, or null.');
  }
}

/**
 * Renders the commands that apply to a process in its current state.
 * @param {Process} process
 * @param {() => Promise<Process | undefined>} current reloads the process
 * @param {() => void} changed
 * @param {boolean} [isAlone] true on the process's own page, which also has a reason field
 */
export function processButtons(process, current, changed, isAlone) {
  const { key: about, group, tag, state, needs, open, unresolved } = process;
  /**
   * Returns a handler that sends a command, unless the process has changed since the page displayed it.
   * @param {"cancel" | "end" | "wake" | "retry"} to
   * @param {() => Record<string, any>} [more] the other fields of the command
   */
  const telling = (to, more) => async () => {
    const now = await current();
    if (!now || write(now.state) !== write(state) || now.open.length < open.length) {
      throw new Error("The workflow has changed. Review its state and try again.");
    }
    const body = write({ process: tag, ...more?.() });
    const { done } = await ask(path`/v1/processes/${group}/${to}`, { method: "POST", body });
    report(`${about} ${done}.`);
    Promise.resolve(changed()).catch(() => {}); // the next poll retries, unless the user has left the page
  };
  const field = (/** @type {string} */ name) =>
    h("input", { name, placeholder: name, "aria-label": `${name}: ${about}`, autocomplete: "off" });
  const [result, reason] = [field("Step result, as JSON"), field("Reason")];
  const step = state.doing?.step;
  const needsOutcome = unresolved === "unknown" || unresolved === "ran"; // the node rejects a plain retry
  const notDone = telling("retry", () => ({ not_done: true }));
  const done = telling("retry", () => ({ result: resultOf(result.value) }));
  const cancel = telling("cancel", () => ({ reason: reason.value.trim() || "cancelled by an operator" }));
  const end = telling("end", () => ({ reason: reason.value.trim() }));
  const buttons = [
    needs === undefined && state.waiting && act("Wake", telling("wake"), { about, ...waking(state.waiting) }),
    unresolved === "unknown" &&
      act("Step did not run", notDone, {
        about,
        sure: `Run ${step} again`,
        effect: `A worker runs ${step} now. If the step already ran, its effect is duplicated.`,
      }),
    unresolved === "doubtful" &&
      act("Run anyway", notDone, {
        about,
        sure: `Run ${step}`,
        effect: `A worker runs ${step} at this point of the workflow.`,
      }),
    (needsOutcome || unresolved === "compensation") && [
      result,
      act("Step ran", done, {
        about,
        sure: `Continue without running ${step}`,
        effect: `The workflow continues as if ${step} had returned this result.`,
      }),
    ],
    !needsOutcome &&
      open.length > 0 &&
      act("Retry", telling("retry"), {
        about,
        effect: "A worker retries the step immediately. Fix the cause first.",
      }),
    isAlone && reason,
    act("Cancel", cancel, { about, sure: "Cancel and compensate", effect: cancelling(process) }),
    act("Terminate", end, {
      about,
      sure: "Terminate without compensation",
      effect: "The workflow stops permanently. Its completed steps are not compensated.",
    }),
  ];
  return h("div", { class: isAlone ? "explained" : "buttons" }, buttons);
}

/** Describes the effect of Wake. @param {NonNullable<import("./processes.js").State["waiting"]>} waiting */
function waking({ for: types = [], until }) {
  if (!until) return { effect: "The workflow rechecks its wait condition, and keeps waiting if it is not met." };
  const effect =
    types.length > 0
      ? `It stops waiting for ${types.join(" or ")}, and continues as if the wait had timed out. This may make it fail.`
      : `It stops waiting now instead of at ${at(until)}, and continues as if the deadline had passed.`;
  return { effect, sure: "End the wait now" };
}

/** Describes the effect of Cancel. @param {Process} process */
function cancelling({ needs }) {
  const effect =
    "The workflow starts no new steps. Workers run the compensations of its completed steps, and then it fails.";
  return needs === undefined ? effect : `${effect} Compensation starts only after you retry it.`;
}
