// The delivery status of an event in each consumer group that matches it.

import { links } from "./address.js";
import { ask, path } from "./api.js";
import { today } from "./asof.js";
import { h } from "./dom.js";
import { long } from "./longtext.js";
import { mayListGroups, maySeeAllGroups } from "./rights.js";
import { at } from "./words.js";

/**
 * @typedef {{ group: string, state: string, worker?: string, time?: string, until?: string, reason?: string, answer?: number,
 *   before?: Handling }} Handling
 */

/** @type {Record<string, import("./badge.js").Tone>} */
const tones = { done: "good", delayed: "warn", parked: "bad", dropped: "plain" };

/** @param {number} position @param {import("./main.js").Identity} who @param {AbortSignal} signal */
export async function handled(position, who, signal) {
  if (!mayListGroups(who) && !who.work?.length) return null;
  const query = { consistency: "local" };
  /** @type {{ groups: Handling[], more?: boolean }} */
  const { groups, more } = await ask(path`/v1/events/${position}/groups`, { query, signal });
  const all = maySeeAllGroups(who) ? "" : " that your token may see";
  return [
    h("h3", null, "Delivery status", today()),
    groups.length === 0 && h("p", { class: "note" }, `No group${all} delivers this event.`),
    h(
      "ul",
      { class: "names handled" },
      groups.map((one) =>
        h(
          "li",
          { class: tones[one.state] ?? "going" },
          h("a", { href: links.group(one.group) }, h("bdi", null, one.group)),
          ": ",
          outcome(one),
          one.before && h("p", { class: "note" }, "Before the group was moved back: ", outcome(one.before)),
        ),
      ),
    ),
    more && h("p", { class: "note" }, "The lookup timed out before it covered all groups."),
  ];
}

/** @param {Handling} handling @returns {import("./dom.js").Child} */
function outcome({ state, worker, time, until, reason, answer }) {
  const then = time ? ` ${at(time)}` : "";
  const by = worker ? [" by ", h("bdi", { class: "mono" }, worker)] : "";
  const why = reason && h("p", { class: "reason" }, long(reason, 2000));
  if (state === "done")
    return ["done", then, by, answer && [", with ", h("a", { href: links.event(answer) }, "a response")]];
  if (state === "under-way") return ["in flight", by, time && ` since${then}`];
  if (state === "delayed") return [`failed, next attempt ${at(until ?? "")}`, why];
  if (state === "parked") return [`parked since${then}`, why];
  return state === "dropped" ? `dropped by an operator${then}` : "waiting";
}
