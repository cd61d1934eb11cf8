// What a person can do with a process. The node decides, and says what will happen: see internal/flow/DESIGN.md.
import { act } from "./act.js";
import { report } from "./announce.js";
import { ask, path } from "./api.js";
import { h } from "./dom.js";
import { parse, write } from "./json.js";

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
 * The buttons that fit the state of a process.
 * @param {Process} process
 * @param {() => Promise<Process | undefined>} current reads it again
 * @param {() => void} changed
 * @param {boolean} [withReason] whether one can say why it ends, and cancel it
 */
export function processButtons(process, current, changed, withReason) {
  const { key: about, group, tag, state, needs, open } = process;
  /**
   * Tells the process something, unless it has gone on since the page showed it.
   * @param {"cancel" | "end" | "wake" | "retry"} to
   * @param {() => Record<string, any>} [more] the other members of the command
   */
  const telling = (to, more) => async () => {
    const now = await current();
    if (!now || write(now.state) !== write(state) || now.open.length < open.length) {
      throw new Error("It has gone on meanwhile. Look again.");
    }
    const body = write({ process: tag, ...more?.() });
    const { done } = await ask(path`/v1/processes/${group}/${to}`, { method: "POST", body });
    report(`${about} ${done}.`);
    Promise.resolve(changed()).catch(() => {}); // the next turn asks again, unless the person has left the page
  };
  const field = (/** @type {string} */ name) =>
    h("input", { name, placeholder: name, "aria-label": `${name}: ${about}`, autocomplete: "off" });
  const [result, reason] = [field("Its result, as JSON"), field("Why it ends")];
  const unsure = needs === undefined ? undefined : state.doing;
  const notDone = telling("retry", () => ({ not_done: true }));
  const done = telling("retry", () => ({ result: resultOf(result.value) }));
  const cancel = telling("cancel", () => ({ reason: reason.value.trim() || "a person has cancelled it" }));
  const end = telling("end", () => ({ reason: reason.value.trim() }));
  const waking = state.waiting?.until ? { about, sure: "Wake it, as if its time were up" } : { about };
  return h(
    "p",
    { class: "buttons" },
    needs === undefined && state.waiting && act("Wake", telling("wake"), waking),
    unsure
      ? [
          act("It has not happened", notDone, { about, sure: `Do ${unsure.step} again` }),
          result,
          act("It has happened", done, { about }),
        ]
      : open.length > 0 && act("Retry", telling("retry"), { about }),
    withReason && [reason, act("Cancel", cancel, { about, sure: "Cancel it, and undo its steps" })],
    act("End", end, { about, sure: "End it, and undo nothing" }),
  );
}
