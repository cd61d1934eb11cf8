// Point-in-time views. The URL parameter time applies to the whole page. After a view calls AsOf.show with a past time,
// its links to streams, rows and tables carry that time, and the today() badges become visible.
import { changed, go, here, placeOf } from "./address.js";
import { clusterTime } from "./clock.js";
import { h, show } from "./dom.js";
import { menu } from "./menu.js";
import { at, dayOf, endOfDay, isTime, localTime } from "./words.js";

/** Returns the time in the URL, in UTC, or "" for now. @param {import("./address.js").Place} place */
export function timeIn({ query }) {
  const time = query.get("time") ?? "";
  if (!isTime(time) || Date.parse(time) > clusterTime()) return "";
  if (Date.parse(time) <= 0) return new Date(1).toISOString(); // nodes count time from 1970
  return time.endsWith("Z") ? time : new Date(time).toISOString();
}

/** @param {Date | null} time null = now */
const goTo = (time) =>
  go(
    changed(here(), { time: time && time.getTime() < clusterTime() ? time.toISOString() : null, at: null, with: null }),
  );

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
    this.clock = h("input", { type: "time", "aria-label": "Time of day" });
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
    );
    this.menu.element.classList.add("asof");
    this.line = h("p", { class: "bygone", hidden: true });
  }

  /** Displays the time of the view. @param {string} time "" = now */
  show(time) {
    if (time) this.root.dataset["time"] = time;
    else delete this.root.dataset["time"];
    this.menu.button.textContent = time ? "As of then" : "As of now";
    [this.day.value = "", this.clock.value = ""] = time ? localTime(time).slice(0, 16).split(" ") : [];
    this.line.hidden = !time;
    const isToday = time && dayOf(new Date(time)) === dayOf(new Date(clusterTime()));
    const back = h("button", { type: "button", click: () => goTo(null) }, "Back to now");
    show(
      this.line,
      time && [h("span", null, h("b", null, `As of ${isToday ? "today, " : ""}${at(time)}.`), ` ${this.remark}`), back],
    );
  }

  /** @param {Date | null} time */
  #choose(time) {
    this.menu.close();
    goTo(time);
  }

  /** @param {SubmitEvent} event */
  #submit(event) {
    event.preventDefault();
    const { day, clock } = this;
    const half = [day, clock].find((field) => field.validity.badInput);
    if (half) return void half.reportValidity();
    const time = new Date(`${day.value || dayOf(new Date(clusterTime()))}T${clock.value || "00:00"}`);
    this.#choose(clock.value ? time : endOfDay(time));
  }
}

/** Returns a badge for data that has no history. It is visible only while the view shows a past time. */
export const today = () => h("span", { class: "today" }, " ", h("span", { class: "badge warn" }, "current state"));

/** Adds the view's time to a link just before the user can follow it. @param {Event} event */
export function carryTime({ target, currentTarget }) {
  const link = target instanceof Element && target.closest("a[href^='#/']");
  if (!link || !(currentTarget instanceof HTMLElement)) return;
  const place = placeOf(link.getAttribute("href") ?? "");
  const hasPast = ["stream", "row", "projection", "sql"].includes(place.path[0] ?? "");
  if (hasPast && !place.query.has("at"))
    link.setAttribute("href", changed(place, { time: currentTarget.dataset["time"] ?? null }));
}
