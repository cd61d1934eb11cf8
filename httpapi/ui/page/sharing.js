// Lists the other streams that share a tag with a stream or row, as of the time that the page shows.

import { links, to } from "./address.js";
import { ask, isLeft, path } from "./api.js";
import { eventsAsOf, stateAsOf } from "./asof.js";
import { h, show } from "./dom.js";
import { afterwards, complaint, latest } from "./later.js";
import { categoryOf } from "./named.js";
import { isProcess, recorded, statusLine } from "./processes.js";
import { projectionsOf, readable, rowsNamed, subjectsOf, toldTag } from "./related.js";
import { mayReadAll } from "./rights.js";
import { gist } from "./value.js";
import { number } from "./words.js";

const tagsShown = 4;
const streamsShown = 4; // per category
const looked = 500; // maximum number of events read per tag, newest first
const pause = 150; // debounce delay for the slider, in milliseconds

/** Describes the end of a process, or returns "" for any other event. @param {import("./feed.js").Event | undefined} event */
function endingOf(event) {
  if (!event || event.type !== `${categoryOf(event.stream)}.Ended`) return "";
  if (event.tags?.includes(toldTag)) return "was terminated";
  const hasFailure = event.data?.failure !== undefined || (event.data_size ?? 0) > "null".length; // the data is not loaded
  return hasFailure ? "has failed" : "has finished";
}

export class Sharing {
  /** The tags and the time that are shown. */
  #shown = "";
  /** @type {string[]} */
  #projections = [];

  /** @param {string} stream is left out @param {import("./main.js").Identity} who @param {AbortSignal} signal */
  constructor(stream, who, signal) {
    this.stream = stream;
    this.who = who;
    this.renewed = latest(signal);
    this.element = h("div");
  }

  /** @param {import("./feed.js").Event[]} events up to the moment, oldest first @param {string} time "" = now */
  show(events, time) {
    const tags = [...new Set(events.toReversed().flatMap(subjectsOf))];
    const wanted = JSON.stringify([tags.toSorted(), time]);
    if (wanted === this.#shown) return;
    this.#shown = wanted;
    const signal = this.renewed();
    show(this.element); // clear the results for the previous time
    if (tags.length > 0) setTimeout(() => signal.aborted || this.#fill(tags, time, signal), time ? pause : 0);
  }

  /** @param {string[]} tags @param {string} time @param {AbortSignal} signal */
  async #fill(tags, time, signal) {
    try {
      this.#projections = await projectionsOf(this.who, signal);
      const lines = await Promise.all(tags.slice(0, tagsShown).map((tag) => this.#line(tag, time, signal)));
      const more = `These are the newest ${tagsShown} of its ${number(tags.length)} tags.`;
      show(
        this.element,
        h("h2", null, "With the same tag"),
        h("dl", { class: "sharing" }, lines),
        tags.length > tagsShown && h("p", { class: "note" }, more),
      );
    } catch (error) {
      if (!isLeft(error)) show(this.element, complaint(error));
    }
  }

  /** @param {string} tag @param {string} time @param {AbortSignal} signal */
  async #line(tag, time, signal) {
    const { who } = this;
    const { events, more } = await readable(
      { tag, ...eventsAsOf(time), order: "desc", limit: looked, preview: 1 },
      who,
      signal,
    );
    const named = events.filter(({ stream, type }) => type !== `${stream}.Woken`); // all processes of a definition share the wake-up stream
    const others = [...new Set(named.map((event) => event.stream))].filter((name) => name !== this.stream);
    const address = (/** @type {string | null} */ category) =>
      to(["log"], { tag, category, to_time: eventsAsOf(time)["to_time"] });
    const ending = (/** @type {string} */ name) => endingOf(events.find(({ stream }) => stream === name));
    const of = (/** @type {string} */ category) => others.filter((name) => categoryOf(name) === category);
    // Sort small categories first, so that a customer's one wallet precedes their many parcels.
    const categories = [...new Set(others.map(categoryOf))]
      .sort()
      .sort((a, b) => of(a).length - of(b).length)
      .map((category) => {
        const streams = of(category);
        const rest = streams.length - streamsShown;
        return [
          streams.slice(0, streamsShown).map((name) => this.#stream(name, ending(name), time, signal)),
          rest > 0 && h("p", null, h("a", { href: address(category) }, `and ${number(rest)} more of ${category}`)),
        ];
      });
    const remark = more
      ? `Only its newest ${looked} events were searched.`
      : others.length === 0 && `No other stream${mayReadAll(who) ? "" : " that your token may read"}.`;
    return h(
      "div",
      null,
      h("dt", null, h("a", { href: address(null), class: "mono" }, h("bdi", null, tag))),
      h("dd", null, categories, remark && h("p", { class: "note" }, remark)),
    );
  }

  /**
   * Renders a link to a stream and a summary of its state at the given time.
   * @param {string} name
   * @param {string} ending how the process that owns the stream has finished, or ""
   * @param {string} time
   * @param {AbortSignal} signal
   */
  #stream(name, ending, time, signal) {
    const state = async () => {
      if (ending) return ending;
      const [row] = await rowsNamed(name, this.#projections, time, signal);
      if (row && isProcess(row.state))
        return time ? recorded(row.state) : statusLine(row.projection, name, row.state, signal);
      const query = { ...stateAsOf(time), consistency: "local" };
      return gist((row ?? (await ask(path`/v1/streams/${name}/state`, { query, signal }))).state);
    };
    return h(
      "p",
      null,
      h("a", { href: links.stream(name), class: "mono whole" }, h("bdi", null, name)),
      " ",
      afterwards(state()),
    );
  }
}
