// The events of a filter, newest first, in pages.

import { send } from "./api.js";
import { parse } from "./json.js";

/**
 * @typedef {{ position: number, stream: string, version: number, time: string, type: string, id: string, data?: any,
 *   data_preview?: string, data_size?: number, content_type?: string, data_base64?: string, tags?: string[],
 *   correlation_id?: string, causation_id?: string, compensates?: string, traceparent?: string, meta?: any, meta_size?: number,
 *   schema?: number, erased?: boolean, history?: boolean, by?: string, upcast_error?: string,
 *   settles?: { group: string, position: number, fence: number, due?: string }[] }} Event
 */

const page = 100;
const beside = 20; // newer events loaded above the target event

export class Feed {
  /** The highest position read. Later polls request only events after it. */
  #known = 0;
  #log = "";
  /** Position of the oldest event that was read; 0 = none yet. */
  #oldest = 0;

  /** @param {import("./filter.js").Filter} filter @param {AbortSignal} signal */
  constructor(filter, signal) {
    this.filter = filter;
    this.signal = signal;
  }

  /**
   * Returns the events appended since the last call, at most the newest page. `passed` is the number skipped; with a
   * filter, it only indicates that some were. `reset` means that the log ID changed because a backup was restored.
   * @param {number} room capacity of the list; the first call always reads a full page
   * @returns {Promise<{ events: Event[], passed: number, reset: boolean }>}
   */
  async newest(room) {
    const { events, more, position, log } = await this.#read(
      { after: this.#known },
      this.#known > 0 ? Math.min(room, page) : page,
    );
    const reset = this.#log !== "" && log !== this.#log;
    this.#log = log;
    if (reset) {
      this.#known = 0;
      return { ...(await this.newest(room)), reset };
    }
    const last = events.at(-1);
    const gap = this.#known > 0 && more && last !== undefined && last.position > this.#known;
    const passed = gap ? (Object.keys(this.filter).length > 0 ? 1 : last.position - this.#known - 1) : 0;
    const unseen = events.filter((event) => event.position > this.#known); // another call may have overtaken this one
    this.#known = Math.max(position, events[0]?.position ?? 0);
    return { events: unseen, passed, reset };
  }

  /** The newest position that is known, and its log. */
  get end() {
    return { log: this.#log, position: this.#known };
  }

  /** Restarts from the newest events. */
  restart() {
    this.#known = 0;
  }

  /** Makes older() continue before this position. @param {number} position */
  continueBefore(position) {
    this.#oldest = position;
  }

  /** The events around one, newest first. @param {number} position @returns {Promise<Event[]>} */
  async around(position) {
    const [newer, older] = await Promise.all([
      this.#read({ after: position }, beside, "asc"),
      this.#read({ before: position + 1 }, page),
    ]);
    return [...newer.events.reverse(), ...older.events];
  }

  /** Reads the next page of older events. @returns {Promise<{ events: Event[], more: boolean }>} */
  async older() {
    if (this.#oldest <= 1) return { events: [], more: false };
    const { events, more } = await this.#read({ before: this.#oldest }, page);
    this.#oldest = events.at(-1)?.position ?? this.#oldest;
    return { events, more };
  }

  /** @param {Record<string, number>} between @param {number} limit @param {string} [order] */
  async #read(between, limit, order = "desc") {
    const query = {
      system: "false",
      ...this.filter,
      ...between,
      order,
      limit,
      preview: 400,
      consistency: "local",
    };
    const { headers, text } = await send("/v1/events", { query, signal: this.signal });
    const body = parse(text);
    return {
      events: /** @type {Event[]} */ (body.events),
      more: body.next !== undefined,
      position: Number(headers.get("Cairn-Position")),
      log: headers.get("Cairn-Log") ?? "",
    };
  }
}
