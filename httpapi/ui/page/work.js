// The Work view: problems that need intervention, grouped by cause, followed by consumer groups and by timers in due
// order.

import { act } from "./act.js";
import { links, to } from "./address.js";
import { ask, each, Problem, path } from "./api.js";
import { entryItem, keyOf } from "./attention.js";
import { h, show } from "./dom.js";
import { eventAt } from "./event.js";
import { finishedProcesses } from "./finished.js";
import { groupDetails, groupHead, groupRow } from "./groups.js";
import { complaint, later } from "./later.js";
import { every } from "./live.js";
import { Origins, parkedHead, parkedOf, parkedRow } from "./parked.js";
import { countProcesses, processesOf, processHead, processRow, runsProcesses } from "./processes.js";
import { renew } from "./renew.js";
import { Retries, retryItem } from "./retrying.js";
import { mayAdminister, mayDefine, mayListGroups, mayReadAll, mayWorkFor } from "./rights.js";
import { timerRow } from "./timers.js";
import { count, distance } from "./words.js";

/** @typedef {import("./groups.js").Group} Group */

/** Retries are kept at module level so that they continue while the user visits other views. */
const retries = new Retries();

const countedGroups = 20; // maximum number of groups whose processes are counted, because each takes a request

const firstTimers = 5; // timers shown until the user asks for more, because pending timers are normal

/** @param {Group} group */
const nameOf = (group) => group.name;

/** @type {import("./main.js").View} */
export function work({ root, place, signal, who, title }) {
  const only = place.path[1];
  const mayAct = mayDefine(who, only ?? "");
  const event = Number(place.query.get("event"));
  const cause = place.query.get("cause");
  title(only ?? "Work");

  const held = h("div", { class: "held", hidden: true });
  const calm = h("p", { class: "note" });
  const parked = h("tbody");
  const parkedTable = h(
    "table",
    { class: "lines timers", "aria-label": "Parked events", hidden: true },
    parkedHead(mayAct),
    parked,
  );
  const origins = new Origins();
  const groups = h("tbody", { class: "loading" });
  const timers = h("tbody");
  const noTimers = h("p", { class: "note" });
  const allTimers = h("button", { type: "button", class: "quiet", hidden: true, click: unfold }, "Show more timers");
  let shownTimers = firstTimers;
  const side = h("aside", { "aria-label": only ? "Group" : "Event" });
  const back = (event > 0 || only) && h("a", { class: "back", href: to(["work"]) }, "← Work");
  const causes = h("ol", { class: "parked", "aria-labelledby": "parked" });
  const now = h(
    "section",
    { class: "now" },
    held,
    h("h1", { id: "parked" }, "Needs attention"),
    calm,
    causes,
    parkedTable,
  );
  const processes = h("tbody");
  const moreProcesses = h("p", { class: "note" }, h("a", { href: links.projection(only ?? "") }, "There are more"));
  const inProgress = h(
    "div",
    { hidden: true },
    h("h2", null, "Workflows"),
    h("table", { class: "lines timers" }, processHead(mayAct), processes),
    moreProcesses,
    only && mayWorkFor(who, only) && finishedProcesses(only, place.query.get("outcome"), signal),
  );
  const list = h("div", null, h("h2", null, "Consumer groups"), h("table", { class: "lines" }, groupHead(), groups));
  const then = h(
    "section",
    { class: "then" },
    inProgress,
    list,
    mayAdminister(who) && [h("h2", null, "Timers"), noTimers, h("table", { class: "lines timers" }, timers), allTimers],
  );
  show(root, now, side, then);
  const details = h("div");
  root.classList.toggle("chosen", event > 0);
  root.classList.toggle("one", only !== undefined);
  if (event > 0) show(side, back, later(eventAt(event, who, signal)));
  else if (only) show(side, back, details);
  else side.remove();
  every(2000, signal, turn);

  async function turn() {
    try {
      const time = Date.now();
      const found = await read(who, only, cause, signal);
      found.parked = await origins.add(found.parked, signal);
      const going = await retries.look(found.groups, found.all, time, signal);
      renew(
        causes,
        [
          ...going.filter(({ group }) => !only || group === only).map((retry) => ({ retry })),
          ...found.entries.filter((entry) => !retries.has(entry)).map((entry) => ({ entry })),
        ],
        (one) => ("retry" in one ? `retry ${one.retry.group} ${one.retry.cause}` : keyOf(one.entry)),
        (one) =>
          "retry" in one
            ? retryItem(one.retry, () => dismiss(one.retry))
            : entryItem(one.entry, mayDefine(who, one.entry.group ?? ""), retry, turn),
      );
      renew(
        parked,
        found.parked,
        ({ group, position }) => `${group} ${position}`,
        (one) => parkedRow(one, found.entries[0]?.reason, mayAct, turn),
      );
      parkedTable.hidden = found.parked.length === 0;
      renew(groups, found.groups, nameOf, groupRow);
      renew(
        timers,
        found.timers.slice(0, shownTimers),
        (timer) => timer.id,
        (timer) => timerRow(timer, turn),
      );
      for (const time of root.querySelectorAll("section time"))
        time.textContent = distance(time.getAttribute("datetime") ?? "");
      say(found);
      if (!only || event > 0) return;
      const { group, running, more } = found.processes;
      if (group)
        renew(
          processes,
          running,
          ({ key }) => key,
          (one) => processRow(one, group, mayAct, turn),
        );
      inProgress.hidden = !group;
      moreProcesses.hidden = !more;
      renew(details, found.shown, nameOf, (group) => groupDetails(group, mayAct, turn));
      if (found.shown.length === 0) show(details, h("p", null, `There is no group ${only}.`));
    } catch (error) {
      if (error instanceof Problem) show(calm, complaint(error));
      throw error;
    }
  }

  function unfold() {
    shownTimers = Number.POSITIVE_INFINITY;
    turn();
  }

  /** @param {import("./attention.js").Entry} entry */
  function retry(entry) {
    retries.add(entry).then(turn);
    turn();
  }

  /** @param {import("./retrying.js").Retry} retry */
  function dismiss(retry) {
    retries.dismiss(retry);
    turn();
  }

  /** Updates the empty-state messages and the banner for held work. @param {Found} found */
  function say({ groups, shown, held: isHeld, all, entries, parked, more, timers, moreTimers }) {
    const none = mayListGroups(who)
      ? `There are no groups${mayReadAll(who) ? "" : " that your token may see"}. ‘cairn group put’ creates one.`
      : "Your token may not list groups.";
    const elsewhere = all.length > 0 ? " Other items need attention: see Work." : "";
    const nothing = `${only ? `${only}: nothing` : "Nothing"}${mayReadAll(who) ? "" : " that your token may see"}.${elsewhere}`;
    const isHidden = groups.some(({ name, parked }) => parked > 0 && !mayWorkFor(who, name));
    const hidden = isHidden ? " Your token may not see why events are parked." : "";
    const some = more ? "These are the first 1,000 parked events." : "";
    const delayed = (only ? shown : groups).reduce((sum, group) => sum + (group.delayed ?? 0), 0);
    const yet = `Nothing yet: ${count(delayed, "event awaits", "events await")} a retry. Work that keeps failing for a minute is listed here.${elsewhere}`;
    const quiet = hidden || (delayed > 0 ? yet : nothing);
    calm.textContent = entries.length + parked.length > 0 ? `${some}${hidden}` : groups.length === 0 ? none : quiet;
    list.hidden = groups.length === 0;
    allTimers.hidden = timers.length <= shownTimers;
    const earliest = moreTimers || !allTimers.hidden ? "These are the earliest. There are more." : "";
    noTimers.textContent = timers.length === 0 ? "No pending timers." : earliest;
    if (held.hidden === !isHeld) return;
    held.hidden = !isHeld;
    show(held, whyHeld(mayAdminister(who), turn));
  }
}

/**
 * @typedef {{ groups: Group[], held: boolean, shown: Group[], entries: import("./attention.js").Entry[], all: import("./attention.js").Entry[],
 *   parked: import("./parked.js").Parked[], more: boolean, timers: import("./timers.js").Timer[], moreTimers: boolean,
 *   processes: { group: Group | undefined, running: import("./processes.js").Process[], more: boolean } }} Found
 *   all: the entries of every group; shown: the selected group; parked: its events with the selected cause
 */

/**
 * Reads what the view shows.
 * @param {import("./main.js").Identity} who
 * @param {string | undefined} only the group that is chosen
 * @param {string | null} cause of the parked events that are chosen; null = all
 * @param {AbortSignal} signal
 * @returns {Promise<Found>}
 */
async function read(who, only, cause, signal) {
  const query = { consistency: "local" };
  const [{ groups, held }, { timers, next }, attention] = await Promise.all([
    groupsOf(who, signal),
    mayAdminister(who) ? ask("/v1/timers", { query: { limit: 100 }, signal }) : { timers: [], next: undefined },
    ask("/v1/attention", { query, signal }),
  ]);
  await Promise.all(
    groups
      .filter(runsProcesses)
      .slice(0, countedGroups)
      .map(async (group) => Object.assign(group, { instances: await countProcesses(group, signal) })),
  );
  const ofProcesses = (/** @type {string} */ name) =>
    groups.some((group) => group.name === name && runsProcesses(group));
  /** @type {import("./attention.js").Entry[]} */
  const entries = attention.entries.map((/** @type {{ group: string }} */ one) => ({
    ...one,
    ofProcesses: ofProcesses(one.group),
  }));
  const none = { parked: [], more: false };
  const shown = groups.filter((group) => group.name === only);
  const group = shown.find(runsProcesses);
  const processes = { group, ...(group ? await processesOf(group, signal) : { running: [], more: false }) };
  const rest = { groups, held, all: entries, timers, moreTimers: next !== undefined, shown, processes };
  if (!only) return { ...rest, entries, ...none };
  const its = entries.filter((entry) => entry.group === only);
  const chosen = its.filter((entry) => cause && entry.cause === cause);
  if (chosen.length === 0) return { ...rest, entries: its, ...none };
  const { parked, more } = await parkedOf(only, { cause, signal });
  const marked = parked.map((one) => ({
    ...one,
    ofProcess: processes.running.some(({ open }) => open.includes(one.position)),
  }));
  return { ...rest, entries: chosen, parked: marked, more };
}

/** Explains why delivery is held, and renders the button that resumes it. @param {boolean} mayAct @param {() => void} changed */
function whyHeld(mayAct, changed) {
  const why = "The log was restored or recovered. Groups deliver no events and no timers fire until you resume them.";
  const resume = () => ask("/v1/cluster/resume", { method: "POST", body: {} }).then(changed);
  return [
    h("p", null, why),
    mayAct && act("Resume all", resume, { sure: "Resume all groups and timers", done: "Groups and timers resumed." }),
  ];
}

/**
 * Fetches the consumer groups that the user may see.
 * @param {import("./main.js").Identity} who
 * @param {AbortSignal} signal
 * @returns {Promise<{ groups: Group[], held: boolean }>}
 */
async function groupsOf(who, signal) {
  const query = { consistency: "local" };
  if (mayListGroups(who)) {
    /** @type {Group[]} */
    const groups = [];
    for (let after; ; after = groups.at(-1)?.name) {
      const page = await ask("/v1/groups", { query: { ...query, after, limit: 1000 }, signal });
      groups.push(...page.groups);
      if (!page.next) return { groups, held: page.held };
    }
  }
  /** @type {Group[]} */
  const groups = await each(who.work ?? [], (name) => path`/v1/groups/${name}`, { query, signal });
  return { groups, held: groups.some((group) => group.held) };
}
