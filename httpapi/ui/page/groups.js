// The table of consumer groups, and the details and actions for the selected group.

import { act } from "./act.js";
import { links } from "./address.js";
import { ask, path } from "./api.js";
import { badge, warnings } from "./badge.js";
import { h } from "./dom.js";
import { decide } from "./parked.js";
import { runsProcesses } from "./processes.js";
import { pretty } from "./value.js";
import { count, distance, number } from "./words.js";

/**
 * @typedef {{ name: string, match: any, key?: string, lease?: string, attempts?: number, on_failure?: string, history?: boolean,
 *   after: number, cursor: number, paused?: boolean, held?: boolean, under_way: number, waiting: number, parked: number,
 *   delayed?: number, oldest?: string, unattended?: boolean, last_worker?: { name: string, time: string }, warnings?: string[],
 *   instances?: string }} Group instances: the count of its unfinished processes
 */

const most = 10_000; // nodes stop counting at this limit

/** @param {number} n */
const upTo = (n) => (n >= most ? `${number(most)}+` : number(n));

/** Returns the status badges shown after a group's name. @param {Group} group */
const marksOf = (group) =>
  [
    runsProcesses(group) && badge("workflows"),
    group.paused
      ? badge("paused", "warn")
      : group.held
        ? badge("held", "warn")
        : group.unattended && badge("no worker", "bad"),
    Boolean(group.warnings?.length) && badge("has a warning", "warn"),
  ].map((mark) => mark && [" ", mark]);

/** @param {Group} group */
export function groupRow(group) {
  const { name, waiting, under_way, delayed = 0, parked, oldest } = group;
  const instances = group.instances && h("p", { class: "note" }, group.instances);
  return h(
    "tr",
    null,
    h("th", { scope: "row" }, h("a", { href: links.group(name) }, h("bdi", null, name)), marksOf(group), instances),
    h("td", { "data-name": "backlog" }, upTo(waiting)),
    h("td", { "data-name": "in flight" }, upTo(under_way)),
    h("td", { "data-name": "retrying", class: delayed > 0 && "careful" }, upTo(delayed)),
    h("td", { "data-name": "parked", class: parked > 0 && "careful" }, upTo(parked)),
    h("td", { "data-name": "oldest event" }, oldest ? h("time", { datetime: oldest }, distance(oldest)) : null),
  );
}

export const groupHead = () =>
  h(
    "thead",
    null,
    h(
      "tr",
      null,
      ["Group", "Backlog", "In flight", "Retrying", "Parked", "Oldest event"].map((name) =>
        h("th", { scope: "col" }, name),
      ),
    ),
  );

/** Renders the side panel for the selected group. @param {Group} group @param {boolean} mayAct @param {() => void} changed */
export function groupDetails(group, mayAct, changed) {
  const { name, parked, paused, match, key, lease, attempts, on_failure, history, cursor } = group;
  const post = (/** @type {string} */ what) => () =>
    ask(`${path`/v1/groups/${name}`}/${what}`, { method: "POST", body: {} }).then(changed);
  const all = (/** @type {"retry" | "drop"} */ what) => () => decide(name, what).then(changed);
  const events = parked >= most ? "all parked events" : count(parked, "parked event");
  return h(
    "div",
    null,
    h("h2", null, h("bdi", null, name)),
    h(
      "p",
      { class: "note" },
      `Consumer group${paused ? " (paused)" : ""}. It has delivered all events up to position ${number(cursor)}.`,
    ),
    warnings(group.warnings),
    mayAct &&
      h(
        "p",
        { class: "buttons" },
        paused
          ? act("Resume", post("resume"), { done: `${name} resumed.` })
          : act("Pause", post("pause"), {
              effect: "Workers get no more events until you resume it.",
              done: `${name} paused.`,
            }),
        parked > 0 &&
          act(`Retry ${events}`, all("retry"), {
            done: "The events are queued for redelivery. Actions shows the outcome.",
          }),
        parked > 0 &&
          !runsProcesses(group) &&
          act(`Drop ${events}`, all("drop"), {
            effect: `No worker of ${name} will handle them. They stay in the log.`,
            sure: "Drop all parked events permanently",
            done: "The events were dropped.",
          }),
      ),
    h(
      "details",
      null,
      h("summary", null, "Definition"),
      pretty({ match, key, lease, attempts, on_failure, history }, "Definition"),
    ),
  );
}
