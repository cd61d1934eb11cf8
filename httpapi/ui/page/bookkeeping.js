// Collapses the events in which workflows record their progress, so that a list shows mainly business events.

import { h } from "./dom.js";
import { isObject } from "./json.js";
import { categoryOf } from "./named.js";
import { toldTag } from "./related.js";
import { count } from "./words.js";

/** The internal event types, except Failed, which an operator should see. feature/process/format.go describes them. */
const internal = ["Begun", "Waiting", "Waited", "Started", "NotDone", "Reached", "Ended", "Woken", "Ignored"];

/**
 * Whether an event is bookkeeping that the filter does not ask for explicitly. Failures and operators' commands never are.
 * @param {import("./feed.js").Event} event @param {import("./filter.js").Filter} filter
 */
export function isBookkeeping({ stream, type, tags = [], data }, filter) {
  const workflow = categoryOf(stream);
  const isWanted = filter["type"] || filter["category"] || filter["stream_prefix"]?.[0]?.startsWith(workflow);
  const isNotable = tags.includes(toldTag) || data?.failure;
  return !isWanted && !isNotable && internal.some((name) => type === `${workflow}.${name}`);
}

/** Returns an event's data for a summary, without the IDs that only workers need. @param {import("./feed.js").Event} event */
export function withoutWorkerIDs({ stream, type, data }) {
  const hasIDs = ["Waiting", "Started"].some((name) => type === `${categoryOf(stream)}.${name}`) && isObject(data);
  if (!hasIDs) return data;
  const { id: _, worker: __, ...rest } = data;
  return rest;
}

/** Puts a button before each run of hidden lines in a list, and removes the other buttons. @param {HTMLElement} list */
export function labelCollapsed(list) {
  showSingles(list);
  for (const label of list.querySelectorAll("[hidden] + .collapsed, .collapsed:not(:has(+ [hidden]))")) label.remove();
  for (const line of list.querySelectorAll(":scope > [hidden]:not([hidden] + *, .collapsed + *)"))
    line.before(newLabel());
  for (const label of list.querySelectorAll(".collapsed"))
    label.firstElementChild?.replaceChildren(count(runAfter(label).length, "workflow event"));
}

/**
 * Shows each hidden line that is alone, because its button would save no room. The line is hidden again if its run grows.
 * @param {HTMLElement} list
 */
function showSingles(list) {
  /** @param {Element} line @param {"previousElementSibling" | "nextElementSibling"} side */
  const hasNeighbour = (line, side) => {
    const next = line[side]?.matches(".collapsed") ? line[side][side] : line[side];
    return Boolean(next?.matches("[hidden], .single"));
  };
  for (const line of list.querySelectorAll(":scope > :is([hidden], .single)")) {
    const isAlone = !hasNeighbour(line, "previousElementSibling") && !hasNeighbour(line, "nextElementSibling");
    const isShown = isAlone || line.matches(".single:is(:focus-within, :has([aria-current]))");
    line.classList.toggle("single", isAlone);
    line.toggleAttribute("hidden", !isShown);
  }
}

/** Returns the hidden lines that follow a label. @param {Element} label */
function runAfter(label) {
  const run = [];
  for (let line = label.nextElementSibling; line?.hasAttribute("hidden"); line = line.nextElementSibling)
    run.push(line);
  return run;
}

function newLabel() {
  const label = h(
    "li",
    { class: "collapsed" },
    h("button", { type: "button", "aria-expanded": "false", click: expand }),
  );
  function expand() {
    const run = runAfter(label);
    for (const line of run) line.removeAttribute("hidden");
    run[0]?.querySelector("a")?.focus();
    label.remove();
  }
  return label;
}
