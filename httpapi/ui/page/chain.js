// The causation chain of an event: its causes and its effects.

import { links, to } from "./address.js";
import { ask, isID, noneIfRefused, Problem, path } from "./api.js";
import { h } from "./dom.js";
import { afterwards } from "./later.js";
import { readable } from "./related.js";
import { mayReadAll } from "./rights.js";
import { lasting, number, shortened } from "./words.js";

/** @typedef {import("./feed.js").Event} Event */

const most = 200;

/**
 * Renders a tree of the events that share this event's correlation ID or name it as their cause. Both are queried
 * because an effect may have a different correlation ID than its cause.
 * @param {Event} event
 * @param {import("./main.js").Identity} who
 * @param {AbortSignal} signal
 */
export async function chain(event, who, signal) {
  const effects = { causation_id: event.id };
  const by = event.correlation_id ? { correlation_id: event.correlation_id } : effects;
  const queries = [...(event.correlation_id ? [by] : []), { ...effects, after: event.position }];
  const pages = await Promise.all(queries.map((query) => readable({ ...query, limit: most, preview: 1 }, who, signal)));
  /** @type {Event[]} */
  const events = [event, ...pages.flatMap((page) => page.events)];
  if (event.causation_id && !events.some(({ id }) => id === event.causation_id))
    events.push(...(await causeOf(event.causation_id, signal)));
  const found = new Map(events.map((one) => [one.position, one])); // the query results may overlap
  const lines = tree([...found.values()].sort((a, b) => a.position - b.position));
  const missing = event.causation_id && !lines.some((line) => line.event.id === event.causation_id);
  return [
    missing &&
      h(
        "p",
        { class: "note" },
        "Caused by ",
        h("a", { href: to(["find"], { text: event.causation_id }) }, event.causation_id),
      ),
    event.settles?.map((s) =>
      h(
        "p",
        { class: "note" },
        "Its append settled ",
        h("a", { href: links.event(s.position) }, `event ${s.position}`),
        " of group ",
        h("a", { href: links.group(s.group) }, s.group),
        ".",
      ),
    ),
    lines.length > 1 &&
      h(
        "ol",
        { class: "chain" },
        lines.map((line) => (isFailure(line.event) ? failures(line, lines, signal) : drawn(line, event))),
      ),
    pages.some((page) => page.more) && h("p", null, h("a", { href: to(["log"], by) }, "All related events")),
    mayReadAll(who) &&
      lines.length < 2 &&
      !event.causation_id &&
      !event.settles &&
      h("p", { class: "note" }, "No other event names it as its cause."),
    !mayReadAll(who) && h("p", { class: "note" }, "Events that your token may not read are missing here."),
  ];
}

/**
 * Fetches an event by ID, if the ID is server-generated and the token may read the event.
 * @param {string} id
 * @param {AbortSignal} signal
 * @returns {Promise<Event[]>}
 */
async function causeOf(id, signal) {
  if (!isID.test(id)) return [];
  try {
    return [await ask(path`/v1/events/${id}`, { query: { preview: 1, consistency: "local" }, signal })];
  } catch (error) {
    if (error instanceof Problem) return [];
    throw error;
  }
}

/** Reports whether an event records a worker's failure reason. @param {Event} event */
const isFailure = ({ stream, type }) => type === "failed" && stream.startsWith("$group-");

/**
 * Collapses a group's failures for one event into a single line, with the position and reason of the last failure.
 * @param {{ event: Event, depth: number }} line
 * @param {{ event: Event }[]} lines
 * @param {AbortSignal} signal
 */
function failures({ event, depth }, lines, signal) {
  const same = lines.filter(
    ({ event: one }) => isFailure(one) && one.stream === event.stream && one.causation_id === event.causation_id,
  );
  if (same.at(-1)?.event !== event) return null;
  const reason = async () => {
    const whole = await ask(path`/v1/events/${event.position}`, { query: { consistency: "local" }, signal }).catch(
      noneIfRefused,
    );
    return whole?.data?.reason && `: ${shortened(whole.data.reason, 200)}`;
  };
  const text = `${event.stream.slice("$group-".length)} failed${same.length > 1 ? ` ${number(same.length)} times` : ""}`;
  const item = h("li", null, h("a", { href: links.event(event.position) }, text), afterwards(reason()));
  item.style.setProperty("--depth", String(Math.min(depth, 8)));
  return item;
}

/** @param {{ event: Event, depth: number }} line @param {Event} here */
function drawn({ event, depth }, here) {
  const apart = Date.parse(event.time) - Date.parse(here.time);
  const item = h(
    "li",
    { "aria-current": event.position === here.position && "true" },
    h("a", { href: links.event(event.position) }, event.type),
    " ",
    h("bdi", { class: "mono" }, event.stream),
    apart !== 0 && [" ", h("small", null, `${lasting(apart)} ${apart < 0 ? "earlier" : "later"}`)],
  );
  item.style.setProperty("--depth", String(Math.min(depth, 8)));
  return item;
}

/**
 * Nests events under their causes. Only an earlier event can be a cause, regardless of the IDs.
 * @param {Event[]} events in the order of the log
 */
function tree(events) {
  /** @typedef {{ event: Event, depth: number, effects: Line[] }} Line */
  /** @type {Map<string, Line>} */
  const latest = new Map();
  /** @type {Line[]} */
  const roots = [];
  for (const event of events) {
    const cause = event.causation_id ? latest.get(event.causation_id) : undefined;
    const line = { event, depth: cause ? cause.depth + 1 : 0, effects: [] };
    (cause?.effects ?? roots).push(line);
    latest.set(event.id, line);
  }
  /** @type {Line[]} */
  const ordered = [];
  const open = roots.reverse();
  for (let line = open.pop(); line; line = open.pop()) {
    ordered.push(line);
    open.push(...line.effects.reverse());
  }
  return ordered;
}
