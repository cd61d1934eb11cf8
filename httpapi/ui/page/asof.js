// Point-in-time views. The URL parameter time or position applies to the whole page. Views pass it on as one string, `then`:
// a time in UTC, the digits of a position, or "" for now. After a view calls AsOf.show with a past moment, its links to
// streams, rows and tables carry that moment, and the today() badges become visible.
import { changed, go, here, placeOf } from "./address.js";
import { clusterTime } from "./clock.js";
import { h, show } from "./dom.js";
import { menu } from "./menu.js";
import { at, dayOf, endOfDay, isTime, localTime, number, through } from "./words.js";

/** @param {string} then */
export const isPosition = (then) => /^[1-9]\d*$/.test(then);

/** Returns the parameters that read a state as of a moment. @param {string} then @returns {Record<string, string>} */
export const stateAsOf = (then) => (isPosition(then) ? { at_position: then } : { at_time: then });

/** Returns the parameters that read the events up to a moment. @param {string} then @returns {Record<string, string>} */
export const eventsAsOf = (then) => (isPosition(then) ? { at_position: then } : { to_time: through(then) });

/** Returns the moment in the URL. @param {import("./address.js").Place} place */
export function timeIn({ query }) {
  const position = query.get("position") ?? "";
  if (isPosition(position)) return position;
  const time = query.get("time") ?? "";
  if (!isTime(time) || Date.parse(time) > clusterTime()) return "";
  if (Date.parse(time) <= 0) return new Date(1).toISOString(); // nodes count time from 1970
  return time.endsWith("Z") ? time : new Date(time).toISOString();
}

/** Returns the URL parameters that select a moment. @param {string} then */
const inAddress = (then) =>
  isPosition(then) ? { time: null, position: then } : { time: then || null, position: null };

/** @param {string} then */
const goTo = (then) => go(changed(here(), { ...inAddress(then), at: null, with: null }));

/** Returns the preset times of the menu. @returns {[string, Date][]} */
function usual() {
  const now = new Date(clusterTime());
  const back = (/** @type {number} */ days) => new Date(now.getFullYear(), now.getMonth(), now.getDate() - days, 12);
  return [
    ["An hour ago", new Date(now.getTime() - 3_600_000)],
    ["Yesterday at noon", back(1)],
    ["End of yesterday", endOfDay(back(1))],
    ["End of last month", endOfDay(back(now.getDate()))],
  ];
}

/** The time picker, and the banner that shows the selected time. */
export class AsOf {
  /** @param {HTMLElement} root of the view @param {string} [remark] additional banner text */
  constructor(root, remark = "") {
    this.root = root;
    this.remark = remark;
    this.day = h("input", { type: "date", "aria-label": "Day" });
    this.clock = h("input", { type: "time", step: 1, "aria-label": "Time of day" });
    this.position = h("input", {
      type: "number",
      min: 1,
      required: true,
      placeholder: "Position",
      "aria-label": "Position",
    });
    const quick = usual().map(([name], i) =>
      h("button", { type: "button", class: "item", click: () => this.#choose(usual()[i]?.[1] ?? null) }, name),
    );
    this.menu = menu(
      "As of now",
      quick,
      h(
        "form",
        { novalidate: true, submit: (event) => this.#submit(event) },
        this.day,
        this.clock,
        h("small", null, "The default time is the end of the day."),
        h("button", { class: "primary" }, "Show"),
      ),
      h("form", { submit: (event) => this.#submitPosition(event) }, this.position, h("button", null, "Go to position")),
    );
    this.menu.element.classList.add("asof");
    this.line = h("p", { class: "bygone", hidden: true });
  }

  /** Displays the moment of the view. @param {string} then */
  show(then) {
    if (then) this.root.dataset["time"] = then;
    else delete this.root.dataset["time"];
    const time = isPosition(then) ? "" : then;
    this.menu.button.textContent = then ? "As of then" : "As of now";
    [this.day.value = "", this.clock.value = ""] = time ? localTime(time).slice(0, 19).split(" ") : [];
    this.position.value = time ? "" : then;
    this.line.hidden = !then;
    const isToday = time && dayOf(new Date(time)) === dayOf(new Date(clusterTime()));
    const moment = time ? `${isToday ? "today, " : ""}${at(time)}` : `position ${number(Number(then))}`;
    const back = h("button", { type: "button", click: () => goTo("") }, "Back to now");
    show(this.line, then && [h("span", null, h("b", null, `As of ${moment}.`), ` ${this.remark}`), back]);
  }

  /** @param {Date | null} time */
  #choose(time) {
    this.menu.close();
    goTo(time && time.getTime() < clusterTime() ? time.toISOString() : "");
  }

  /** @param {SubmitEvent} event */
  #submitPosition(event) {
    event.preventDefault();
    this.menu.close();
    goTo(String(this.position.valueAsNumber));
  }

  /** @param {SubmitEvent} event */
  #submit(event) {
    event.preventDefault();
    const { day, clock } = this;
    const half = [day, clock].find((field) => field.validity.badInput);
    if (half) return void half.reportValidity();
    const time = new Date(`${day.value || dayOf(new Date(clusterTime()))}T${clock.value || "00:00"}`);
    time.setMilliseconds(999); // include the events that lists show with this second
    this.#choose(clock.value ? time : endOfDay(time));
  }
}

/** Returns a badge for data that has no history. It is visible only while the view shows a past time. */
export const today = () => h("span", { class: "today" }, " ", h("span", { class: "badge warn" }, "current state"));

/** Adds the view's time to a link just before the user can follow it. @param {Event} event */
export function carryTime({ target, currentTarget }) {
  const link = target instanceof Element && target.closest("a[href^='#/']:not([data-pinned])");
  if (!link || !(currentTarget instanceof HTMLElement)) return;
  const place = placeOf(link.getAttribute("href") ?? "");
  const hasPast = ["stream", "row", "projection", "sql"].includes(place.path[0] ?? "");
  if (hasPast && !place.query.has("at"))
    link.setAttribute("href", changed(place, inAddress(currentTarget.dataset["time"] ?? "")));
}
