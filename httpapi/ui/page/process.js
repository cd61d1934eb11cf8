// The page of one process (durable workflow): its status, operator commands and timeline.
import { changed, links } from "./address.js";
import { ask, noneIfRefused, Problem, path } from "./api.js";
import { AsOf, eventsAsOf, isPosition, timeIn } from "./asof.js";
import { clusterTime } from "./clock.js";
import { h, heading, mark, show } from "./dom.js";
import { eventAt } from "./event.js";
import { complaint, later, latest } from "./later.js";
import { every } from "./live.js";
import { categoryOf } from "./named.js";
import { idleness, summaryOf } from "./processcard.js";
import { processButtons } from "./processdo.js";
import { processOf, runsProcesses, tagOf, withoutCommand } from "./processes.js";
import { readable } from "./related.js";
import { renew } from "./renew.js";
import { failureOf, rerunForm } from "./rerun.js";
import { mayDefine, mayReadAll } from "./rights.js";
import { Sharing } from "./sharing.js";
import { scale, spanList } from "./spanlist.js";
import { spansOf } from "./spans.js";
import { isAfter, number } from "./words.js";

/** @typedef {import("./feed.js").Event} Event @typedef {import("./dom.js").Child} Child */

const most = 500; // maximum number of events loaded from the process's stream, and for its tag
const delivered = 30; // failed attempts are looked up for this many of the newest delivered events

/** @param {import("./main.js").Frame} frame @param {string} stream @param {Child} tabs */
export function processView({ root, place, signal, who }, stream, tabs) {
  const name = categoryOf(stream);
  const then = timeIn(place);
  const renewed = latest(signal);
  const asOf = new AsOf(root, "Go back to now to act on it.");
  const sharing = new Sharing(stream, who, signal);
  const [summary, list, fault] = [h("div"), h("div", { class: "loading" }), h("div")];
  const [buttons, event] = [h("div"), h("div")];
  const unseen =
    !mayReadAll(who) &&
    h("p", { class: "note" }, "Failed attempts, and events that your token may not read, are missing here.");
  const about = ["Workflow of ", h("a", { href: links.group(name) }, h("bdi", null, name))];
  const head = heading(about, h("bdi", { class: "mono" }, stream), asOf.menu.element);
  show(
    root,
    h("section", { class: "now" }, head, asOf.line, tabs, fault, summary, h("h2", null, "Timeline"), list, unseen),
    h("aside", { "aria-label": "Commands and event" }, event, buttons),
    h("section", { class: "then" }, sharing.element),
  );
  asOf.show(then);
  /** @type {{ of: string, attempts: import("./spans.js").Attempt[] }} */
  let known = { of: "", attempts: [] };
  every(2000, signal, turn);
  choose();

  async function turn() {
    try {
      const group = await ask(path`/v1/groups/${name}`, { query: { consistency: "local" }, signal }).catch(
        noneIfRefused,
      );
      const process = group && !then && runsProcesses(group) ? await processOf(group, stream, signal) : undefined;
      const { events, heard, isPart } = await eventsOf(stream, group?.key, who, then, signal);
      const of = JSON.stringify([events.at(-1)?.position, heard.at(-1)?.position, process]);
      if (of !== known.of && mayReadAll(who))
        known = { of, attempts: await attemptsOf(name, group, events, heard, then, signal) };
      const spans = spansOf(name, events, heard, known.attempts);
      const open = spans.findLast(({ kind, to }) => to === "" && kind !== "Wait");
      if (open && process?.needs !== undefined) Object.assign(open, { outcome: "parked", tone: "warn" });
      const time = isPosition(then) ? events.at(-1)?.time : then;
      const now = time ? Date.parse(time) : clusterTime();
      const cut = isPart && h("p", { class: "note" }, `Only the last ${number(most)} events are shown.`);
      const address = (/** @type {number} */ position) => changed(place, { event: position });
      const idle = process && idleness(group);
      const key = () => "one";
      show(fault);
      renew(summary, [{ process, spans, idle }], key, () => summaryOf(process, spans, then, idle));
      renew(list, [spans], key, () => h("div", null, cut, spanList(spans, address)));
      scale(list, spans, now);
      mark(list, Number(place.query.get("event")));
      const failure = !then && group && runsProcesses(group) && failureOf(spans);
      const subject = mayDefine(who, name) && (failure || process);
      renew(buttons, subject ? [subject] : [], key, (one) =>
        h(
          "div",
          null,
          h("h2", null, "Commands"),
          "end" in one
            ? rerunForm(name, tagOf(group, stream), one, turn)
            : processButtons(one, () => processOf(group, stream), turn, true),
        ),
      );
      sharing.show(events, then);
    } catch (error) {
      if (error instanceof Problem) show(fault, complaint(error));
      list.classList.remove("loading");
      throw error;
    }
  }

  function choose() {
    const position = Number(place.query.get("event"));
    const back = h("a", { class: "close", href: changed(place, { event: null }) }, "Close the event");
    const hint = h("p", { class: "note hint" }, "Select a line of the timeline to see its event.");
    mark(list, position);
    buttons.hidden = position > 0;
    show(event, position > 0 ? [back, later(eventAt(position, who, renewed()))] : hint);
    if (position > 0) event.scrollIntoView({ block: "nearest" });
  }

  return (/** @type {import("./address.js").Place} */ next) => {
    if (changed(next, { event: null }) !== changed(place, { event: null })) return false;
    place = next;
    choose();
    return true;
  };
}

/**
 * Returns the events of a process's stream, and the events of other streams with its tag, up to a time. Both lists are
 * oldest first.
 * @param {string} stream
 * @param {string | undefined} key of its group, such as tag:order, if the token may read that
 * @param {import("./main.js").Identity} who
 * @param {string} then "" = now
 * @param {AbortSignal} signal
 */
async function eventsOf(stream, key, who, then, signal) {
  const query = { order: "desc", limit: most, preview: 2000, ...eventsAsOf(then), consistency: "local" };
  /** @type {{ events: Event[], next?: string }} */
  const own = await ask(path`/v1/streams/${stream}/events`, { query, signal }).catch((error) => {
    if (error instanceof Problem && error.status === 404) return { events: [] }; // its first step has no outcome yet
    throw error;
  });
  const id = stream.slice(categoryOf(stream).length + 1);
  const tag = key?.startsWith("tag:")
    ? `${key.slice("tag:".length)}:${id}`
    : own.events.flatMap(({ tags = [] }) => tags).find((one) => one.slice(one.indexOf(":") + 1) === id);
  const others = tag ? (await readable({ ...query, tag }, who, signal)).events : [];
  const heard = others.filter((event) => event.stream !== stream).sort((a, b) => a.position - b.position);
  return { events: own.events.reverse(), heard, isPart: own.next !== undefined };
}

/**
 * Returns the failed attempts. The group records them in its system stream, with the delivered event as their cause.
 * @param {string} name
 * @param {import("./groups.js").Group | null} group
 * @param {Event[]} events
 * @param {Event[]} heard
 * @param {string} then
 * @param {AbortSignal} signal
 * @returns {Promise<import("./spans.js").Attempt[]>}
 */
async function attemptsOf(name, group, events, heard, then, signal) {
  const causes = heard.filter(({ type }) => group?.match?.types?.includes(type)).slice(-delivered);
  const pages = await Promise.all(
    causes.map(async ({ id, position }) => {
      const query = {
        category: "$group",
        causation_id: id,
        after: position,
        ...eventsAsOf(then),
        order: "desc",
        limit: 100,
      };
      /** @type {{ events: Event[] }} */
      const page = await ask("/v1/events", { query: { ...query, consistency: "local" }, signal });
      const failures = page.events.filter(({ stream, type }) => stream === `$group-${name}` && type === "failed");
      return failures.filter(({ erased, data }) => erased || data?.position === position); // ids are unique only in their stream
    }),
  );
  return pages
    .flat()
    .filter(({ time }) => !isAfter(events[0]?.time ?? "", time))
    .sort((a, b) => a.position - b.position)
    .map(({ time, position, data }) => ({
      time,
      position,
      reason: withoutCommand(data?.reason ?? "No reason recorded."),
    }));
}
