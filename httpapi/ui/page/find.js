// Text search in event data, from newest to oldest. The user can stop and continue it.

import { changed, go } from "./address.js";
import { ask, isLeft } from "./api.js";
import { h, show } from "./dom.js";
import { eventAt } from "./event.js";
import { Rows } from "./eventlist.js";
import { excerpt } from "./excerpt.js";
import { complaint, later, latest } from "./later.js";
import { mayReadAll, parts } from "./rights.js";
import { at, count } from "./words.js";

const atOnce = 500; // the search pauses after this many matches
const preview = 4000; // bytes of each event's data

/** @type {import("./main.js").View} */
export function find({ root, place, signal, who, title }) {
  const text = place.query.get("text") ?? "";
  title(`“${text}”`);
  const address = (/** @type {number} */ position) => changed(place, { event: position });
  const step = (/** @type {number} */ position) => go(address(position), { passing: true });
  const rows = new Rows(address, step, (event) => excerpt(event, text));
  rows.element.classList.remove("loading"); // the status line shows the progress instead
  rows.element.setAttribute("aria-label", "Events found, newest first");
  const status = h("span", { role: "status" });
  const button = h("button", { type: "button", click: toggle }, "Stop");
  const side = h("aside", { "aria-label": "Event" });
  const renewed = latest(signal);
  /** With a restricted token, each readable category or prefix is searched in turn. */
  const filters = mayReadAll(who) ? [{}] : parts(who).map(({ filter }) => filter);
  let found = 0;
  let most = atOnce;
  let before = 0; // the position that the search has reached; 0 before it starts
  let isRunning = true;
  let isAsking = false; // true until the last response arrives, even after the user stops the search
  show(
    root,
    h(
      "section",
      { class: "list", "aria-label": "Results" },
      h("h1", { class: "searched" }, "Data containing “", h("bdi", null, text), "”"),
      h("p", { class: "note searched" }, "Matches any part of a value in data or metadata, ignoring case."),
      h("div", { class: "above" }, status, button),
      rows.element,
    ),
    side,
  );
  choose();
  if (filters.length > 0) run();
  else {
    button.hidden = true;
    show(status, "Your token may read only individual streams, which this search does not cover.");
  }

  async function run() {
    if (isAsking) return;
    isAsking = true;
    try {
      while (isRunning && !signal.aborted && filters[0]) await turn(filters[0]);
      if (filters.length === 0)
        say(mayReadAll(who) ? "The whole log was searched" : "All readable categories were searched");
    } catch (error) {
      if (!isLeft(error)) show(status, complaint(error));
    }
    isAsking = false;
  }

  /** Searches for one second, or until a page is full. @param {Record<string, string>} filter */
  async function turn(filter) {
    const query = { system: "false", ...filter, text, order: "desc", limit: 50, preview, before: before || null };
    const page = await ask("/v1/events", { query: { ...query, consistency: "local" }, signal });
    rows.addOlder(page.events);
    found += page.events.length;
    const next = page.next && Number(new URL(page.next, location.href).searchParams.get("before"));
    before = next || 0;
    if (!next) {
      filters.shift();
      return;
    }
    const [event] = (
      await ask("/v1/events", {
        query: { before: next, order: "desc", limit: 1, preview: 1, consistency: "local", ...filter },
        signal,
      })
    ).events;
    if (found >= most) {
      isRunning = false;
      most = found + atOnce;
    }
    say(event ? `Searched back to ${at(event.time)}` : "Searched");
    button.textContent = isRunning ? "Stop" : "Continue";
  }

  /** @param {string} far */
  function say(far) {
    status.textContent = `${far}, ${count(found, "event")} found.`;
    button.hidden = filters.length === 0;
  }

  function toggle() {
    isRunning = !isRunning;
    button.textContent = isRunning ? "Stop" : "Continue";
    if (isRunning) run();
  }

  function choose() {
    const position = Number(place.query.get("event"));
    root.classList.toggle("chosen", position > 0);
    rows.choose(position);
    const back = h("a", { class: "back", href: changed(place, { event: null }) }, "← Results");
    const hint = h("p", { class: "note" }, "Select an event to see its details.");
    show(side, position > 0 ? [back, later(eventAt(position, who, renewed()))] : hint);
    side.scrollTop = 0;
  }
  return (next) => {
    if (next.query.get("text") !== text) return false;
    place = next;
    choose();
    return true;
  };
}
