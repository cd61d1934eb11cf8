// The form that runs a failed process (durable workflow) again. feature/process/DESIGN.md describes reruns.

import { act } from "./act.js";
import { report } from "./announce.js";
import { ask, path } from "./api.js";
import { h } from "./dom.js";
import { write } from "./json.js";

/**
 * @typedef {{ end: number, compensations: string[], undoable: string[] }} Failure end: the position of its Ended event;
 *   undoable: the types of the steps and of the events that waits have received
 */

/**
 * Describes the failure that ends a timeline, or returns undefined if it has another end or none.
 * @param {import("./spans.js").Span[]} spans
 * @returns {Failure | undefined}
 */
export function failureOf(spans) {
  const last = spans.findLast(({ kind }) => kind !== "Operator");
  const run = spans.slice(spans.findLastIndex(({ kind }) => kind === "Start") + 1);
  const wasCancelled = run.some(({ kind, name }) => kind === "Operator" && name.startsWith("Cancelled"));
  if (last?.kind !== "End" || last.outcome !== "failed" || wasCancelled) return undefined;
  const steps = spans.filter(({ kind, outcome }) => kind === "Step" && ["done", "failed"].includes(outcome));
  return {
    end: last.position,
    compensations: [...new Set(run.filter(({ kind }) => kind === "Undo").map(({ name }) => name))],
    undoable: [...new Set([...steps.map(({ name }) => name), ...spans.flatMap(({ received }) => received ?? [])])],
  };
}

/** Returns the checkboxes that declare what a compensation undoes. @param {string} compensation @param {string[]} undoable */
function choiceOf(compensation, undoable) {
  const nothing = h("input", { type: "checkbox" });
  const steps = undoable.map((name) => h("input", { type: "checkbox", value: name }));
  nothing.addEventListener("change", () => {
    for (const step of steps) step.checked = false;
  });
  for (const step of steps) {
    step.addEventListener("change", () => {
      nothing.checked = false;
    });
  }

  function undone() {
    const names = steps.filter(({ checked }) => checked).map(({ value }) => value);
    if (names.length === 0 && !nothing.checked) throw new Error(`Choose what ${compensation} undoes.`);
    return names;
  }

  const element = h(
    "fieldset",
    null,
    h("legend", null, `${compensation} undoes`),
    steps.map((step) => h("label", null, step, step.value)),
    h("label", null, nothing, "Nothing"),
  );
  return { compensation, element, undone };
}

/** @param {string} group @param {string} tag @param {Failure} failure @param {() => void} changed */
export function rerunForm(group, tag, { end, compensations, undoable }, changed) {
  const choices = compensations.map((compensation) => choiceOf(compensation, undoable));

  async function rerun() {
    const undoes = Object.fromEntries(choices.map(({ compensation, undone }) => [compensation, undone()]));
    const body = write({ process: tag, id: `rerun/${end}`, undoes }); // the ID allows one rerun for each failure
    const { done } = await ask(path`/v1/processes/${group}/rerun`, { method: "POST", body });
    report(`${tag} ${done}.`);
    Promise.resolve(changed()).catch(() => {}); // the next poll retries, unless the user has left the page
  }

  const repeats = choices.length > 0 ? " The steps that you choose above run again with new idempotency keys." : "";
  return h(
    "div",
    { class: "explained" },
    choices.map(({ element }) => element),
    act("Rerun", rerun, {
      about: tag,
      sure: "Run the workflow again",
      effect: `Fix the cause first.${repeats} Completed steps that were not undone keep their results.`,
    }),
  );
}
