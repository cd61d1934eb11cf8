// The live event list, which updates without moving the rows that the user is reading.

import { Problem } from "./api.js";
import { Bars } from "./bars.js";
import { isBookkeeping } from "./bookkeeping.js";
import { clusterTime } from "./clock.js";
import { copies, h, painted, show } from "./dom.js";
import { Rows, summary } from "./eventlist.js";
import { Feed } from "./feed.js";
import { fewEvents, firstEvent } from "./firststeps.js";
import { afterwards, complaint } from "./later.js";
import { every } from "./live.js";
import { matchCount, similarFilters } from "./matches.js";
import { reach } from "./reach.js";
import { since } from "./seen.js";
import { Waiting } from "./waiting.js";
import { at, number } from "./words.js";

/** @typedef {import("./feed.js").Event} Event */

const mostCollapsed = 1000; // maximum number of events loaded without scrolling

/**
 * @param {import("./filter.js").Filter} filter
 * @param {AbortSignal} signal
 * @param {{ address: (position: number) => string, step: (position: number) => void,
 *   until: (time: string | null) => void, grown: () => void }} to navigation callbacks; grown is called when a short list gets events
 */
export function liveList(filter, signal, to) {
  const isPast = filter["to_time"] !== undefined;
  const isFiltered = Object.keys(filter).length > 0;
  const feed = new Feed(filter, signal);
  const rows = new Rows(to.address, to.step, summary, (event) => isBookkeeping(event, filter));
  const bars = new Bars(filter, signal, to.until);
  const status = h("span", { role: "status" });
  const matches = isFiltered ? matchCount(filter, signal) : null;
  const replace = scrolling(rows, feed, signal);
  const waiting = new Waiting(rows, replace);
  const newest = h("button", { type: "button", class: "waiting", hidden: true, click: goBack }, "Newest ↑");
  const button = h("button", { type: "button", class: "live", click: toggle }, "Live");

  let turns = 0;
  let passed = 0;
  let isRunning = !isPast;
  /** Whether the list shows the events around an old event instead of the newest ones. */
  let isAway = false;
  /**
   * Set when more events arrived since the last poll than fit in the list. The next poll is then skipped, which keeps
   * each page visible for a full second and halves the load on a busy cluster.
   */
  let isRushing = false;
  let begun = () => {};
  /** Resolves when the first events are painted. Less urgent requests wait for it. @type {Promise<void>} */
  const first = new Promise((resolve) => (begun = () => painted().then(resolve)));
  light();
  reach.addEventListener("change", light, { signal });
  every(500, signal, turn);

  /** Highlights the Live button while the list updates automatically. */
  function light() {
    button.setAttribute("aria-pressed", String(isRunning && !isAway && reach.lostAt === 0));
    newest.hidden = !isAway;
  }

  /** Loads and shows the events around a position that is not in the list. @param {number} position */
  async function reveal(position) {
    if (rows.has(position)) return;
    const events = await feed.around(position);
    if (signal.aborted || !events.some((event) => event.position === position)) return; // the filter excludes the event
    isAway = true;
    light();
    await replace(events);
    rows.choose(position);
    rows.reveal(position);
  }

  /** Goes back to the newest events. */
  function goBack() {
    isAway = false;
    turns = 0;
    feed.restart();
    rows.element.scrollTop = 0;
    light();
    turn().catch(() => {}); // the next poll retries
  }

  async function turn() {
    if (turns > 0 && (!isRunning || isAway)) return;
    if (isRushing) {
      isRushing = false;
      return;
    }
    let found;
    try {
      found = await feed.newest(rows.room);
    } catch (error) {
      if (error instanceof Problem && turns === 0) {
        show(rows.element, h("li", null, complaint(error)));
        begun();
      }
      throw error;
    }
    const { events, reset } = found;
    const isFirst = turns++ === 0 || reset;
    if (events.length > 0 || reset) matches?.outdated();
    isRushing = found.passed > 0;
    if (isRushing) count(found.passed, events);
    waiting.add(events, isFirst || found.passed > 0);
    if (isFirst && events.length === 0) show(rows.element, isFiltered ? noMatch(filter, signal) : nothing());
    else if (isFirst || !rows.isRead) waiting.release();
    if (!isFirst && events.length > 0 && rows.element.childElementCount <= fewEvents) to.grown();
    if (isFirst) {
      begun();
      first.then(() => bars.begin(events)).catch(() => {});
      if (!isFiltered) first.then(() => since(signal, () => feed.end, tell));
    } else if (turns % 120 === 0 || (bars.element.hidden && events.length > 0)) bars.ask().catch(() => {}); // rare, because the histogram costs as much as many polls
  }

  /** Marks the events that are new since the user's last visit. @param {number} position @param {string} text */
  function tell(position, text) {
    status.textContent = text;
    rows.since(position, text);
  }

  /** @param {number} n @param {Event[]} events */
  function count(n, events) {
    passed += n;
    const many = isFiltered ? "Events" : `${number(passed)} events`;
    status.textContent = `${many} not displayed until ${at(events.at(-1)?.time ?? 0)}`;
  }

  function toggle() {
    if (isPast) return to.until(null);
    if (isAway) return goBack();
    isRunning = !isRunning;
    light();
    status.textContent = isRunning ? "" : `Stopped at ${at(clusterTime())}`;
    passed = 0;
    if (isRunning) waiting.release();
  }

  return {
    rows,
    first,
    button,
    toggle,
    reveal,
    parts: [bars.element, h("div", { class: "above" }, matches?.element, status, waiting.button, newest), rows.element],
  };
}

/**
 * Loads older events when the user scrolls to the end of the list.
 * @param {Rows} rows
 * @param {Feed} feed
 * @param {AbortSignal} signal
 * @returns {(events: Event[]) => Promise<void>} replaces the events in the list
 */
function scrolling(rows, feed, signal) {
  /** Whether older events may exist and no request for them is in flight. */
  let isMore = false;
  rows.element.addEventListener("scroll", scrolled, { passive: true });
  addEventListener("resize", scrolled, { signal });

  async function scrolled() {
    const { scrollHeight, scrollTop, clientHeight } = rows.element;
    if (!isMore || scrollHeight - scrollTop - clientHeight > 600) return;
    isMore = false;
    const { events, more } = await feed.older().catch(() => ({ events: [], more: true }));
    rows.addOlder(events);
    isMore = more;
    if (events.length > 0) fill();
  }

  /** Loads older events while collapsed ones leave the list too short to scroll. */
  function fill() {
    const { scrollHeight, clientHeight, childElementCount } = rows.element;
    const isShort = scrollHeight <= clientHeight && rows.element.querySelector(".collapsed");
    if (isShort && childElementCount < mostCollapsed) scrolled();
  }

  return async (events) => {
    const seen = rows.room;
    isMore = false;
    feed.continueBefore(events.at(-1)?.position ?? 0);
    rows.replace(events.slice(0, seen));
    await painted(); // paint the visible rows first
    rows.addOlder(events.slice(seen));
    isMore = true;
    fill();
  };
}

/** @param {import("./filter.js").Filter} filter @param {AbortSignal} signal */
const noMatch = (filter, signal) =>
  h("li", { class: "nothing" }, "No event matches the filter.", afterwards(similarFilters(filter, signal)));

/** Renders the placeholder for an empty log. */
function nothing() {
  const command = `cairn append account-7 --type FundsDeposited --data '{"amount":100}'`;
  return h(
    "li",
    { class: "nothing" },
    h("h2", null, "There are no events yet."),
    h("a", { class: "button primary", href: firstEvent }, "Append the first one"),
    h("p", null, "Or in a terminal:"),
    h("p", { class: "command" }, h("code", null, command), copies(command)),
  );
}
