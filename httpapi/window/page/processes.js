// The processes of a group that runs some: what each has done, and what it waits for. internal/flow/DESIGN.md describes them.

import { links } from "./address.js";
import { ask, Problem, path } from "./api.js";
import { h } from "./dom.js";
import { isObject } from "./json.js";
import { every } from "./live.js";
import { processButtons } from "./processdo.js";
import { renew } from "./renew.js";
import { mayAdminister } from "./rights.js";
import { at, count, distance, exactly, shortened } from "./words.js";

/**
 * @typedef {{ begun: string, since: string, steps: number, did?: string[], failure?: string, doing?: { id: string, step: string },
 *   waiting?: { id: string, for?: string[], until?: string } }} State
 * @typedef {{ key: string, state: State, group: string, tag: string, open: number[], needs?: string | undefined,
 *   again?: string | undefined }} Process key: its stream; open: positions of its events that are parked or delayed; needs: why it needs
 *   a person; again: when and why a step is tried again
 */

/** @param {import("./groups.js").Group} group */
export const runsProcesses = ({ name, match }) => (match?.types ?? []).includes(`${name}.Woken`);

/**
 * The first processes that have not ended, and whether there are more. Those that need a person come first.
 * @param {import("./groups.js").Group} group
 * @param {AbortSignal | undefined} signal
 * @param {string} [only] the stream of one process. It is read as of now, because somebody may act on it.
 * @returns {Promise<{ running: Process[], more: boolean }>}
 */
export async function processesOf({ name, key = "" }, signal, only) {
  const consistency = only ? null : "local";
  /** Asks for what may be missing, or for others. @param {string} at @param {Record<string, any>} query */
  const read = async (at, query) => {
    try {
      return await ask(at, { query: { ...query, consistency }, signal });
    } catch (error) {
      if (error instanceof Problem && [403, 404].includes(error.status)) return {}; // a worker without the right made no list
      throw error;
    }
  };
  /** For a list the first page is enough. @param {"parked" | "delayed"} what @returns {Promise<{ position: number, key?: string, reason?: string, until?: string }[]>} */
  const events = async (what) => {
    const all = [];
    for (let after; ; after = all.at(-1)?.position) {
      const page = await read(`${path`/v1/groups/${name}`}/${what}`, { after, limit: 1000 });
      all.push(...(page[what] ?? []));
      if (!page.next || !only) return all;
    }
  };
  const [{ rows = [], next }, parked, delayed] = await Promise.all([
    read(path`/v1/projections/${name}/rows`, { prefix: only, limit: only ? 1 : 100 }),
    events("parked"),
    events("delayed"),
  ]);
  /** @type {Process[]} */
  const running = rows
    .filter((/** @type {Process} */ row) => !only || row.key === only)
    .map((/** @type {Process} */ { key: stream, state }) => {
      const tag = `${key.replace("tag:", "")}:${stream.slice(name.length + 1)}`;
      const [waits, fails] = [parked.filter((one) => one.key === tag), delayed.filter((one) => one.key === tag)];
      const why = (/** @type {{ reason?: string }} */ { reason }) =>
        shortened(reason ?? "the worker gave no reason", 200);
      const open = [...waits, ...fails].map(({ position }) => position);
      const again = fails[0] && `is tried again at ${at(fails[0].until ?? "")}: ${why(fails[0])}`;
      return { key: stream, state, group: name, tag, open, needs: waits[0] && why(waits[0]), again };
    });
  running.sort((a, b) => Number(b.needs !== undefined) - Number(a.needs !== undefined));
  return { running, more: next !== undefined };
}

/** Whether the row of a projection is one of a process. @param {any} state */
export const isProcess = (state) => isObject(state) && ["begun", "since", "steps"].every((name) => name in state);

/** What a process is about. @param {State} state */
export function doing({ waiting, doing, failure, did = [] }) {
  if (doing) return `does ${doing.step}, which can't be repeated`;
  if (!waiting) return failure ? `${did.at(-1)} has failed: ${failure}` : "is under way";
  const until = waiting.until ? ` until ${at(waiting.until)}` : "";
  return waiting.for?.length ? `waits for ${waiting.for.join(" or ")}${until}` : `sleeps${until}`;
}

/** @param {Process} process */
const standing = ({ state, needs, again }) =>
  needs === undefined
    ? (again ?? doing(state))
    : h("span", { class: "careful" }, `needs a person: ${needs}`, state.doing && `. Has ${state.doing.step} happened?`);

/** @param {import("./groups.js").Group} group @param {string} stream @param {AbortSignal} [signal] */
const processOf = async (group, stream, signal) => (await processesOf(group, signal, stream)).running[0];

/** @param {boolean} mayAct */
export const processHead = (mayAct) =>
  h(
    "thead",
    null,
    h(
      "tr",
      null,
      ["Process", "Now", "Since", ...(mayAct ? ["Do"] : [])].map((name) => h("th", { scope: "col" }, name)),
    ),
  );

/** @param {Process} process @param {import("./groups.js").Group} group @param {boolean} mayAct @param {() => void} changed */
export function processRow(process, group, mayAct, changed) {
  const { since, steps, did = [] } = process.state;
  return h(
    "tr",
    null,
    h("th", { scope: "row", class: "mono" }, h("a", { href: links.stream(process.key) }, h("bdi", null, process.key))),
    h("td", null, standing(process), h("p", { class: "note" }, did.length > 0 ? did.join(", ") : count(steps, "step"))),
    h("td", null, h("time", { datetime: since, title: exactly(since) }, distance(since))),
    mayAct &&
      h(
        "td",
        null,
        processButtons(process, () => processOf(group, process.key), changed),
      ),
  );
}

/** One process on the page of its stream. @param {string} name of its group @param {string} stream @param {import("./main.js").Identity} who @param {AbortSignal} signal */
export function processPanel(name, stream, who, signal) {
  const place = h("div");
  every(2000, signal, turn);
  return place;

  async function turn() {
    const group = await ask(path`/v1/groups/${name}`, { query: { consistency: "local" }, signal });
    const process = runsProcesses(group) ? await processOf(group, stream, signal) : undefined;
    const changed = () => void turn().catch(() => {}); // the next turn asks again
    renew(
      place,
      process ? [process] : [],
      ({ key }) => key,
      (one) =>
        h(
          "div",
          { class: "process" },
          h("p", null, "Now it ", standing(one)),
          mayAdminister(who) && processButtons(one, () => processOf(group, stream), changed, true),
        ),
    );
  }
}
