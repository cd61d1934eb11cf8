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

const nothing = "$nothing"; // no application's event type begins with $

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

/** @param {string} group @param {string} tag @param {Failure} failure @param {() => void} changed */
export function rerunForm(group, tag, { end, compensations, undoable }, changed) {
  const choices = compensations.map((compensation) => ({
    compensation,
    select: h(
      "select",
      null,
      h("option", { value: "" }, "Choose a step"),
      undoable.map((name) => h("option", { value: name }, name)),
      h("option", { value: nothing }, "Nothing"),
    ),
  }));

  async function rerun() {
    const open = choices.find(({ select }) => select.value === "");
    if (open) throw new Error(`Choose what ${open.compensation} undoes.`);
    const undoes = Object.fromEntries(
      choices.map(({ compensation, select }) => [compensation, select.value === nothing ? [] : [select.value]]),
    );
    const body = write({ process: tag, id: `rerun/${end}`, undoes }); // the ID allows one rerun for each failure
    const { done } = await ask(path`/v1/processes/${group}/rerun`, { method: "POST", body });
    report(`${tag} ${done}.`);
    Promise.resolve(changed()).catch(() => {}); // the next poll retries, unless the user has left the page
  }

  const repeats = choices.length > 0 ? " The steps that you choose above run again with new idempotency keys." : "";
  return h(
    "div",
    { class: "explained" },
    choices.map(({ compensation, select }) => h("label", null, h("span", null, `${compensation} undoes`), select)),
    act("Rerun", rerun, {
      about: tag,
      sure: "Run the workflow again",
      effect: `Fix the cause first.${repeats} Completed steps that were not undone keep their results.`,
    }),
  );
}
