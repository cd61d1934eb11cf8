// Tracks the progress of parked events that the user has retried.

import { links } from "./address.js";
import { announce } from "./announce.js";
import { ask, Problem, path } from "./api.js";
import { h } from "./dom.js";
import { decideAll } from "./parked.js";
import { count, isAfter, number } from "./words.js";

/**
 * @typedef {{ group: string, cause: string, events: number, done: number, again: number, fault: string, isOver?: boolean }} Retry again: they
 *   failed once more; fault: the error that interrupted queueing
 */

const atOnce = 50; // number of event states fetched concurrently
const patience = 500; // time budget per poll for fetching states, in milliseconds

class Retrying {
  /** Positions that were queued for redelivery and whose outcome is not known yet. @type {number[]} */
  left = [];
  /** The time at which queueing finished, or Infinity until then. */
  begun = Number.POSITIVE_INFINITY;

  /** @param {import("./attention.js").Entry} entry */
  constructor(entry) {
    const { group, cause, events } = entry;
    this.entry = entry;
    /** @type {Retry} */
    this.retry = { group, cause, events, done: 0, again: 0, fault: "" };
  }

  async begin() {
    let events = 0;
    try {
      await decideAll(this.entry, "retry", (positions) => {
        events += positions.length;
        this.left.push(...positions);
      });
    } catch (error) {
      this.retry.fault = String(error instanceof Error ? error.message : error);
    }
    this.retry.events = events;
    this.begun = Date.now();
  }

  get isHandingOut() {
    return this.begun === Number.POSITIVE_INFINITY;
  }

  /** Reports whether this retry has the same group and cause as an entry. @param {import("./attention.js").Entry} entry */
  isOf({ group, cause }) {
    return this.retry.group === group && this.retry.cause === cause;
  }

  /**
   * Clears the error once none of the events that could not be queued is still parked.
   * @param {import("./attention.js").Entry[]} entries
   */
  forgive(entries) {
    const { last = "" } = this.entry;
    if (!entries.some((entry) => this.isOf(entry) && !isAfter(entry.first ?? "", last))) this.retry.fault = "";
  }

  /** Marks all remaining events as done. */
  end() {
    this.left = [];
    this.retry.done = this.retry.events - this.retry.again;
  }

  /** Fetches event states in batches until a batch shows no progress or the time budget is spent. @param {AbortSignal} signal */
  async look(signal) {
    const end = Date.now() + patience;
    for (let isDone = true; isDone && Date.now() < end;) {
      const asked = this.left.splice(0, atOnce);
      /** @type {string[]} */
      let states = [];
      try {
        states = await Promise.all(asked.map((position) => this.#stateOf(position, signal)));
      } finally {
        if (states.length === 0) this.left.unshift(...asked); // the request failed or the user left the view
      }
      const open = asked.filter((_, i) => !["done", "dropped", "parked"].includes(states[i] ?? ""));
      const again = states.filter((state) => state === "parked").length;
      this.left.push(...open); // check the other events first, because they may be done
      this.retry.again += again;
      this.retry.done += asked.length - open.length - again;
      isDone = open.length < asked.length;
    }
  }

  /** @param {number} position @param {AbortSignal} signal @returns {Promise<string>} */
  async #stateOf(position, signal) {
    const query = { brief: "true", consistency: "local" };
    try {
      const { groups } = await ask(path`/v1/events/${position}/groups`, { query, signal });
      return groups.find((/** @type {{ group: string }} */ { group }) => group === this.retry.group)?.state ?? "done";
    } catch (error) {
      if (error instanceof Problem && error.status === 404) return "dropped"; // it was deleted
      throw error;
    }
  }
}

export class Retries {
  /** @type {Retrying[]} */
  #all = [];
  /** The last text announced to screen readers. */
  #said = "";

  /** Retries all events of an entry. @param {import("./attention.js").Entry} entry */
  add(entry) {
    this.#all = this.#all.filter((one) => (one.retry.fault === "" && !one.retry.isOver) || !one.isOf(entry));
    const one = new Retrying(entry);
    this.#all.push(one);
    return one.begin();
  }

  /** Removes a finished retry from the list. @param {Retry} retry */
  dismiss({ group, cause }) {
    this.#all = this.#all.filter(({ retry }) => !retry.isOver || retry.group !== group || retry.cause !== cause);
  }

  /** Reports whether an entry's events are still being queued for redelivery. @param {import("./attention.js").Entry} entry */
  has(entry) {
    return this.#all.some((one) => one.isHandingOut && one.isOf(entry));
  }

  /**
   * Updates the progress of all retries. A finished retry stays listed until the user dismisses it. No requests are
   * needed for a group without waiting, in-flight or parked events.
   * @param {import("./groups.js").Group[]} groups
   * @param {import("./attention.js").Entry[]} entries of all groups
   * @param {number} time when groups and entries were fetched
   * @param {AbortSignal} signal
   * @returns {Promise<Retry[]>}
   */
  async look(groups, entries, time, signal) {
    const idle = groups
      .filter(({ waiting, under_way, parked }) => waiting + under_way + parked === 0)
      .map(({ name }) => name);
    for (const one of this.#all.filter(({ retry }) => !retry.isOver)) {
      if (one.begun < time) one.forgive(entries);
      if (one.begun < time && idle.includes(one.retry.group)) one.end();
      else await one.look(signal);
      const { retry } = one;
      retry.isOver =
        !one.isHandingOut && one.left.length === 0 && retry.done + retry.again >= retry.events && retry.fault === "";
    }
    const said = this.#all.map(({ retry }) => `Retry of ${retry.group}: ${progress(retry)}`).join(" ");
    if (said !== "" && said !== this.#said) announce(said);
    this.#said = said;
    return this.#all.map(({ retry }) => ({ ...retry }));
  }
}

/** @param {Retry} retry */
function progress({ events, done, again, isOver }) {
  if (isOver && done === events && done > 0) return done === 1 ? "It is done." : `All ${number(done)} are done.`;
  return `${number(done)} of ${number(events)} done.${again > 0 ? ` ${number(again)} failed again.` : ""}`;
}

/** @param {Retry} retry @param {() => void} dismiss */
export function retryItem(retry, dismiss) {
  const { group, events, fault, isOver } = retry;
  return h(
    "li",
    { class: "going" },
    h(
      "div",
      null,
      h(
        "a",
        { href: links.group(group), class: "type" },
        h("bdi", null, group),
        `: ${isOver ? "retried" : "retrying"} ${count(events, "event")}`,
      ),
      h("p", null, progress(retry)),
      fault !== "" && h("p", { class: "problem" }, `The remaining events were not retried: ${fault}`),
    ),
    isOver && h("button", { type: "button", name: "Dismiss", class: "quiet", click: dismiss }, "Dismiss"),
  );
}
