// Lists, retries and drops parked (dead-lettered) events.

import { act } from "./act.js";
import { links, to } from "./address.js";
import { ask, noneIfRefused, path } from "./api.js";
import { h } from "./dom.js";
import { long } from "./longtext.js";
import { count, distance, exactly, isAfter } from "./words.js";

/**
 * @typedef {{ position: number, stream: string, type: string, key?: string, holds?: boolean, attempts: number,
 *   time: string, reason?: string, group: string, ofProcess?: boolean, event?: Origin | undefined }} Parked
 * @typedef {{ time: string, tags?: string[] | undefined }} Origin the append time and tags of a parked event
 * @typedef {{ failed: number, unkeyed?: number }} Failed failed counts stopped rows plus events without a row; unkeyed counts the latter
 */

const most = 1000; // page size

/**
 * Fetches one page of a group's parked events, and reports whether there are more.
 * @param {string} group
 * @param {{ cause?: string | null, after?: number, signal?: AbortSignal }} [which] cause: filter by this cause
 * @returns {Promise<{ parked: Parked[], more: boolean }>}
 */
export async function parkedOf(group, { cause, after, signal } = {}) {
  const query = { cause, after, limit: most, consistency: "local" };
  const { parked, next } = await ask(path`/v1/groups/${group}/parked`, { query, signal });
  return { parked: parked.map((/** @type {Parked} */ one) => ({ ...one, group })), more: next !== undefined };
}

/**
 * Retries or drops parked events.
 * @param {string} group
 * @param {"retry" | "drop"} what
 * @param {number[]} [positions] none = all
 */
export const decide = (group, what, positions) =>
  ask(`${path`/v1/groups/${group}/parked`}/${what}`, { method: "POST", body: positions ? { positions } : {} });

/**
 * Retries or drops the parked events that an entry counts, page by page. Events parked later are left alone, even if
 * they have lower positions.
 * @param {import("./attention.js").Entry} entry
 * @param {"retry" | "drop"} what
 * @param {(positions: number[]) => void} [decided] receives the positions of each page
 */
export async function decideAll({ group, cause, events, last = "" }, what, decided) {
  for (let after = 0, left = events, isMore = true; isMore && left > 0;) {
    const { parked, more } = await parkedOf(group, { cause, after });
    const counted = parked.filter(({ time }) => !isAfter(time, last)).slice(0, left);
    const positions = counted.map(({ position }) => position);
    if (positions.length > 0) await decide(group, what, positions);
    decided?.(positions);
    left -= positions.length;
    after = parked.at(-1)?.position ?? after;
    isMore = more;
  }
}

/** Looks up and caches the append time and tags of parked events. */
export class Origins {
  /** @type {Map<number, Origin | undefined>} */
  #known = new Map();

  /** @param {Parked[]} parked @param {AbortSignal} signal @returns {Promise<Parked[]>} */
  async add(parked, signal) {
    const wanted = new Set(parked.map(({ position }) => position));
    const end = Date.now() + 1000; // the next poll continues after this deadline
    for (const { position, type, stream } of parked) {
      if (this.#known.has(position) || Date.now() > end) continue;
      const query = {
        after: position - 1,
        category: stream.split("-", 1)[0],
        type,
        limit: 200,
        preview: 1,
        consistency: "local",
      };
      const page = await ask("/v1/events", { query, signal }).catch(noneIfRefused); // the token may cover only the group
      this.#known.set(position, undefined);
      for (const { position: at, time, tags } of page?.events ?? [])
        if (wanted.has(at)) this.#known.set(at, { time, tags });
    }
    return parked.map((one) => ({ ...one, event: this.#known.get(one.position) }));
  }
}

/** @param {boolean} mayAct */
export const parkedHead = (mayAct) =>
  h(
    "thead",
    null,
    h(
      "tr",
      null,
      ["Event", "Appended", "Parked", ...(mayAct ? ["Actions"] : [])].map((name) => h("th", { scope: "col" }, name)),
    ),
  );

/**
 * Renders one parked event.
 * @param {Parked} parked
 * @param {string | undefined} common the reason already shown above the table
 * @param {boolean} mayAct
 * @param {() => void} changed
 */
export function parkedRow(
  { position, stream, type, key, holds, attempts, time, reason, group, ofProcess, event },
  common,
  mayAct,
  changed,
) {
  const about = `${type} of ${stream}`;
  /** @param {"retry" | "drop"} what */
  const doing = (what) => () => decide(group, what, [position]).then(changed);
  const ago = (/** @type {string} */ time) => h("time", { datetime: time, title: exactly(time) }, distance(time));
  return h(
    "tr",
    null,
    h(
      "th",
      { scope: "row" },
      h("a", { href: to(["work"], { event: position }) }, h("b", null, type)),
      " ",
      h("a", { href: links.stream(stream), class: "mono whole" }, h("bdi", null, stream)),
      event?.tags?.map((tag) => [
        " ",
        h("a", { href: to(["log"], { tag }), class: "mono whole note" }, h("bdi", null, tag)),
      ]),
      reason !== common && h("p", { class: "note" }, long(reason ?? "The worker gave no reason.", 200)),
      holds &&
        key &&
        key !== stream &&
        h("p", { class: "note" }, "Later events of ", h("bdi", { class: "mono whole" }, key), " are blocked."),
    ),
    h("td", { "data-name": "appended" }, event && ago(event.time)),
    h(
      "td",
      { "data-name": "parked" },
      ago(time),
      h("small", { class: "whole" }, `, after ${count(attempts, "attempt")}`),
    ),
    mayAct &&
      h(
        "td",
        null,
        h(
          "p",
          { class: "buttons" },
          act("Retry", doing("retry"), { about, done: `${about} is queued for redelivery.` }),
          !ofProcess &&
            act("Drop", doing("drop"), {
              about,
              effect: `No worker of ${group} will handle it. It stays in the log.`,
              sure: "Drop permanently",
              done: `${about} is dropped.`,
            }),
        ),
      ),
  );
}

/** Summarizes the events that a projection could not apply. @param {Failed} rows */
export function failedText({ failed, unkeyed = 0 }) {
  const stopped = failed > unkeyed && `${count(failed - unkeyed, "row")} stopped`;
  const lost = unkeyed > 0 && `${count(unkeyed, "event has", "events have")} no known row`;
  return [stopped, lost].filter(Boolean).join(", ");
}
