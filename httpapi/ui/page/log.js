// The Log view: the filtered events on the left, and the selected event on the right.

import { changed, go, to } from "./address.js";
import { contents } from "./contents.js";
import { h, show } from "./dom.js";
import { eventAt } from "./event.js";
import { filterIn, textOf, unknownIn } from "./filter.js";
import { filterForm } from "./filterform.js";
import { later, latest } from "./later.js";
import { liveList } from "./livelist.js";
import { mayAppend, mayReadAll, parts } from "./rights.js";

/** @type {import("./main.js").View} */
export function log(frame) {
  const { root, signal, who, title } = frame;
  let { place } = frame;
  const filter = filterIn(place.query);
  title(textOf(filter) || "Log");
  const [unknown] = unknownIn(place.query);
  if (unknown !== undefined) return misspelt(frame, unknown);
  if (!mayReadAll(who) && !filter["category"] && !filter["stream_prefix"]) return narrow(frame);

  const address = (/** @type {number} */ position) => changed(place, { event: position });
  const list = liveList(filter, signal, {
    address,
    step: (position) => go(address(position), { passing: true }),
    until: (time) => go(changed(place, { to_time: time }), { passing: place.query.has("to_time") }),
    grown: recount,
  });
  const top = h(
    "div",
    { class: "filter" },
    filterForm(filter, signal),
    list.button,
    mayAppend(who) && h("a", { class: "button", href: to(["append"]) }, "Append"),
  );
  const side = h("aside", { "aria-label": "Event" });
  show(
    root,
    h("section", { class: "list", "aria-label": "Log" }, h("h1", { class: "hidden" }, "Log"), top, list.parts),
    side,
  );
  document.addEventListener("keydown", space, { signal });
  document.addEventListener("keydown", close, { signal });
  list.rows.element.addEventListener("keydown", leave);

  /** Makes Tab leave the list for the event panel. The arrow keys move within the list. @param {KeyboardEvent} event */
  function leave(event) {
    if (event.key !== "Tab") return;
    for (const link of list.rows.element.querySelectorAll("a")) link.tabIndex = link === event.target ? 0 : -1;
    // Shift+Tab still reaches the buttons that expand workflow events.
    for (const button of list.rows.element.querySelectorAll(".collapsed button"))
      button.setAttribute("tabindex", event.shiftKey ? "0" : "-1");
  }

  /** Makes Space pause or resume the list, unless a control has the focus. @param {KeyboardEvent} event */
  function space(event) {
    if (event.key !== " " || (document.activeElement !== document.body && document.activeElement !== root)) return;
    event.preventDefault();
    list.toggle();
  }

  /** Escape closes the event. @param {KeyboardEvent} event */
  function close({ key, target }) {
    if (key !== "Escape" || !place.query.has("event") || (target instanceof Element && target.closest("search")))
      return;
    go(changed(place, { event: null }));
  }

  const renewed = latest(signal);
  let chosen = -1;
  function choose() {
    const position = Number(place.query.get("event"));
    if (position === chosen) return;
    chosen = position;
    const ends = renewed();
    const back = h("a", { class: "back", href: changed(place, { event: null }) }, "← Log");
    root.classList.toggle("chosen", position > 0);
    list.rows.choose(position);
    if (position > 0) list.first.then(() => list.reveal(position)).catch(() => {}); // the event panel displays the error
    show(
      side,
      position > 0 && back,
      later(position > 0 ? eventAt(position, who, ends) : list.first.then(() => contents(who, filter, ends))),
    );
    side.scrollTop = 0;
  }

  /** Refreshes the overview, which changes quickly while the log is small. */
  function recount() {
    if (chosen > 0 || side.contains(document.activeElement)) return;
    contents(who, filter, renewed()).then(
      (found) => chosen > 0 || show(side, found),
      () => {}, // the next event triggers a retry
    );
  }
  choose();
  return (next) => {
    if (textOf(filterIn(next.query)) !== textOf(filter) || unknownIn(next.query).length > 0) return false;
    place = next;
    choose();
    return true;
  };
}

/**
 * Reports an unknown URL parameter. It shows no events, because the user would mistake them for filtered results.
 * @param {import("./main.js").Frame} frame
 * @param {string} name
 */
function misspelt({ root, place, signal }, name) {
  const fault = h(
    "p",
    { class: "problem", role: "alert" },
    `The URL contains “${name}”, which is not a log filter. Type the filter above.`,
  );
  const top = h("div", { class: "filter" }, filterForm(filterIn(place.query), signal), fault);
  show(root, h("section", { class: "list", "aria-label": "Log" }, h("h1", { class: "hidden" }, "Log"), top));
}

/**
 * Redirects a restricted token to a category or prefix that it may read. If there is none, it lists the token's
 * permissions.
 * @param {import("./main.js").Frame} frame
 */
function narrow({ root, place, signal, who }) {
  const [part] = parts(who);
  if (part) {
    queueMicrotask(() => go(changed(place, part.filter), { passing: true }));
    return;
  }
  const position = Number(place.query.get("event"));
  root.classList.toggle("chosen", position > 0);
  const back = h("a", { class: "back", href: changed(place, { event: null }) }, "← Log");
  const event = position > 0 && [back, later(eventAt(position, who, signal))];
  show(
    root,
    h("section", { class: "list", "aria-label": "Log" }, later(contents(who, {}, signal))),
    h("aside", { "aria-label": "Event" }, event),
  );
}
