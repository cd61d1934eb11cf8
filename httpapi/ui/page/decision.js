// The parts of the event panel that explain a decision: the state before it, what its author read, and its corrections.

import { links, to } from "./address.js";
import { ask, noneIfRefused, path } from "./api.js";
import { h } from "./dom.js";
import { summary } from "./eventlist.js";
import { later } from "./later.js";
import { pretty } from "./value.js";
import { count, number } from "./words.js";

/**
 * @typedef {import("./feed.js").Event} Event
 * @typedef {{ items?: { types?: string[], tags?: string[] }[], category?: string, streams?: string[], stream_prefix?: string }} Query
 * @typedef {{ streams?: string[], query?: Query, row?: { projection: string, key: string } }} Selection
 * @typedef {{ as_of: number, decided_on?: Selection, row?: { state: any, exists: boolean }, count: number, count_capped?: boolean, notes?: string[],
 *   compensated_by?: number[], erased?: number, deleted?: number, upcast?: number, redefined?: boolean, missing?: string[] }} Summary
 * @typedef {{ summary: Summary, events: Event[], next?: number }} Decision
 */

const first = 8; // number of events shown initially
const further = 100;

/** @param {number} position @param {AbortSignal} signal @param {number} [before] @returns {Promise<Decision>} */
export function decisionOf(position, signal, before) {
  const query = { before, limit: before ? further : first, preview: 400, consistency: "local" };
  return ask(path`/v1/events/${position}/decision`, { query, signal });
}

/** Returns a link to a view as of a position. @param {string[]} view @param {number} position @param {string} text */
export const linkAsOf = (view, position, text) =>
  h("a", { href: to(view, { position }), "data-pinned": true }, h("bdi", null, text));

/**
 * Links an event to its corrections, and to the event that it corrects.
 * @param {Event} event @param {Decision | null} decision @param {AbortSignal} signal
 */
export async function corrections({ stream, compensates }, decision, signal) {
  const request = { query: { preview: 1, consistency: "local" }, signal };
  const corrected =
    compensates && (await ask(path`/v1/streams/${stream}/ids/${compensates}`, request).catch(noneIfRefused));
  const link = (/** @type {number} */ position) => h("a", { href: links.event(position) }, `event ${number(position)}`);
  const all = decision?.summary.compensated_by?.map((position, i) => [i > 0 && ", ", link(position)]);
  return [
    all && h("p", { class: "careful" }, "Compensated by ", all, "."),
    corrected && h("p", null, "Compensates ", link(corrected.position), ", ", h("bdi", null, corrected.type), "."),
  ];
}

/** Renders what an event was decided on. @param {Event} event @param {Decision} decision @param {AbortSignal} signal */
export function decidedOn(event, decision, signal) {
  const { as_of: asOf, decided_on: selection, row, count: read, notes = [] } = decision.summary;
  const bound = decision.summary.count_capped ? "at least " : "";
  const total = selection && !selection.row && (read > 0 || notes.length === 0) && `: ${bound}${count(read, "event")}`;
  const { erased, deleted, upcast, redefined, missing } = decision.summary;
  const differs = erased || deleted || upcast || redefined || missing || (selection?.row && !row);
  return h(
    "div",
    { role: "group", "aria-label": "Decided on", class: "decision" },
    h("h3", null, "Decided on"),
    selection && h("p", null, "The author read ", selected(selection, asOf), total, "."),
    notes.map((text) => h("p", { class: selection && differs ? "careful" : "note" }, text)),
    row && [
      !row.exists && h("p", { class: "note" }, "There was no row, so this initial state applied."),
      pretty(row.state, "Row"),
    ],
    selection && eventList(event.position, decision, signal),
    h("p", null, linkAsOf(["stream", event.stream], asOf, "State before this append")),
  );
}

/** Describes a selection, with links to its streams or row as they were. @param {Selection} selection @param {number} asOf */
function selected({ streams, query, row }, asOf) {
  if (row) return ["row ", linkAsOf(["row", row.projection, row.key], asOf, row.key), ` of ${row.projection}`];
  const parts = [
    ...(streams ?? []).map((name) => linkAsOf(["stream", name], asOf, name)),
    ...(query ? [queryText(query)] : []),
  ];
  return parts.map((part, i) => [i > 0 && (i === parts.length - 1 ? " and " : ", "), part]);
}

/** @param {Query} query */
function queryText({ items, category, streams, stream_prefix: prefix }) {
  const kinds = (items?.length ? items : [{}]).map(({ types, tags }) => {
    const tagged = tags?.length ? ` tagged ${tags.join(" and ")}` : "";
    return `${types?.join(" or ") || "all"} events${tagged}`;
  });
  const scopes = [category && `category ${category}`, prefix && `${prefix}*`, streams?.join(" or ")];
  return [kinds.join(", or "), ...scopes.filter(Boolean)].join(" in ");
}

/**
 * Renders a page of events, and a button for the next one.
 * @param {number} position @param {Decision} page @param {AbortSignal} signal @returns {import("./dom.js").Child}
 */
function eventList(position, { events, next }, signal) {
  const more = h("button", { type: "button", class: "quiet", click: showOlder }, "Older events");
  function showOlder() {
    more.replaceWith(later(decisionOf(position, signal, next).then((page) => eventList(position, page, signal))));
  }
  const line = (/** @type {Event} */ event) =>
    h(
      "li",
      null,
      h("a", { href: links.event(event.position) }, h("bdi", null, event.type)),
      " ",
      h("bdi", { class: "mono" }, event.stream),
      h("p", { class: "data" }, summary(event)),
    );
  return [events.length > 0 && h("ol", null, events.map(line)), next !== undefined && more];
}
