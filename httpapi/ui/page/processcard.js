// The status card above a process's timeline.
import { badge, warnings } from "./badge.js";
import { h } from "./dom.js";
import { standing } from "./processes.js";
import { at, count, lasting, shortened } from "./words.js";

/** @typedef {import("./spans.js").Span} Span @typedef {import("./processes.js").Process} Process */

/**
 * Explains why all processes of a group are stalled, or returns false if they are not.
 * @param {import("./groups.js").Group} group
 */
export function idleness({ name, paused, held, unattended }) {
  if (paused || held)
    return `The group ${name} is ${paused ? "paused" : "held"}. Its workflows continue when it is resumed.`;
  return Boolean(unattended) && `The group ${name} has no worker. Its workflows continue when one is started.`;
}

/**
 * Returns the status of a process. Only the node knows whether it is parked or retrying. All other states, including
 * past ones, are derived from its events.
 * @param {Process | undefined} process
 * @param {Span} last
 * @returns {ReturnType<typeof standing>}
 */
function stateOf(process, { kind, name, to, outcome, tone, remark, attempts }) {
  if (kind === "End") return { word: outcome, tone, text: `It finished at ${at(to)}${remark ? `: ${remark}` : "."}` };
  const now = process && standing(process, "The workflow ");
  const failed = to === "" && kind !== "Wait" && attempts.at(-1);
  if (failed && now?.word === "unfinished")
    return { ...now, tone: "warn", text: `${now.text} The last failure was: ${shortened(failed.reason, 200)}` };
  if (now && !(failed && ["running", "stalled"].includes(now.word))) return now;
  if (failed) {
    const text = `${name} has failed ${count(attempts.length, "time")}: ${shortened(failed.reason, 200)}`;
    return { word: "incomplete", tone: "warn", text };
  }
  if (kind === "Wait" && to === "")
    return {
      word: "waiting",
      tone: "going",
      text: `${name === "Sleep" ? "It sleeps" : `It waits for ${name}`}. ${remark}`,
    };
  return { word: "active", tone: "going", text: `The last activity was ${name}${outcome && `: ${outcome}`}.` };
}

/** @param {Process | undefined} process @param {Span[]} spans @param {string} then "" = now @param {string | false | undefined} idle */
export function summaryOf(process, spans, then, idle) {
  const [first, last] = [spans[0], spans.findLast(({ kind }) => kind !== "Operator")];
  if (process && !last) {
    const { word, tone, text } = standing(process, "The workflow has not completed its first step, and ");
    const mark = h("p", { class: "buttons" }, badge(word, tone));
    return h("div", { class: `card ${tone}` }, mark, h("p", { class: "lead" }, text), warnings([idle]));
  }
  if (!first || !last)
    return h("p", { class: "card" }, then ? "It had not started at that time." : "It has no events.");
  const isOver = last.kind === "End";
  const run = spans.slice(spans.findLastIndex((span) => span.kind === "End" && span !== last) + 1); // earlier runs may share the tag
  const cancelled = run.findLast(({ kind, name }) => kind === "Operator" && name.startsWith("Cancelled"));
  const begun = run.find(({ kind }) => kind === "Start")?.from;
  const { word, tone, text } = stateOf(process, last);
  const marks = [
    badge(word, tone),
    cancelled && badge(isOver ? "after a cancellation" : "being cancelled", "warn"),
    run.some(({ kind }) => kind === "Undo") && badge(isOver ? "with compensation" : "compensating", "warn"),
  ];
  const took = begun && isOver ? `, and took ${lasting(Date.parse(last.to) - Date.parse(begun))}` : "";
  return h(
    "div",
    { class: `card ${tone}` },
    h("p", { class: "buttons" }, marks),
    h("p", { class: "lead" }, text),
    cancelled &&
      !isOver &&
      h("p", null, `It was cancelled at ${at(cancelled.from)}, and starts no new step: ${cancelled.remark}`),
    begun && h("p", { class: "note" }, `It started at ${at(begun)}${took}.`),
    warnings([idle]),
  );
}
