// The audit trail: operator actions and their outcomes, for the whole cluster or for one stream.

import { changed, go, links, to } from "./address.js";
import { ask, Problem, path } from "./api.js";
import { today } from "./asof.js";
import { deedsIn, kinds, ownEvents, refused } from "./deeds.js";
import { h, heading, show } from "./dom.js";
import { afterwards, complaint, onSight } from "./later.js";
import { every } from "./live.js";
import { renew } from "./renew.js";
import { mayAdminister, mayReadAll } from "./rights.js";
import { at, exactly, list, number, when, zone } from "./words.js";

/** @typedef {import("./deeds.js").Deed} Deed */

const few = 5; // number of actions shown on a stream's page
const mostRefusals = 100;
const turn = 5000; // polling interval in milliseconds

/** @type {import("./main.js").View} */
export function actions({ root, place, signal, who, title }) {
  title("Actions");
  const [stream, kind] = [place.query.get("stream") ?? "", place.query.get("kind") ?? ""];
  const select = h(
    "select",
    { "aria-label": "Kind", change: () => go(changed(place, { kind: select.value || null }), { passing: true }) },
    h("option", { value: "" }, "All kinds"),
    kinds.map((name) => h("option", { selected: name === kind }, name)),
  );
  const head = ["Audit trail", stream && [" of ", h("a", { href: links.stream(stream) }, h("bdi", null, stream))]];
  show(
    root,
    h(
      "section",
      { class: "now" },
      heading(null, head, select),
      actionList(who, signal, { stream, kind: select.value }),
    ),
  );
}

/** The actions loaded from the log so far. */
class Deeds {
  /** @type {Map<string, Deed & { position: number }>} */
  #all = new Map();
  /** The newest log position read; 0 before the first read. */
  #until = 0;
  /** The oldest log position read; 0 once the search has reached the start of the log. */
  from = 0;

  /** @param {string} stream "" = all @param {AbortSignal} signal */
  constructor(stream, signal) {
    this.stream = stream;
    this.signal = signal;
  }

  get known() {
    return [...this.#all.values()]
      .filter(({ position }) => position >= this.from)
      .sort((a, b) => b.position - a.position);
  }

  async newer() {
    const { from, until } = await this.#read({ after: this.#until, before: 0 });
    this.from = Math.max(this.from, from);
    this.#until = until;
  }

  async earlier() {
    this.from = (await this.#read({ after: 0, before: this.from })).from;
  }

  /** @param {{ after: number, before: number }} span */
  async #read(span) {
    const about = this.stream ? { name: this.stream, positions: await this.#positions() } : null;
    const found = await ownEvents(span, about, this.signal);
    for (const event of found.events)
      for (const deed of deedsIn(event, about)) this.#all.set(deed.key, { ...deed, position: event.position });
    return found;
  }

  /** The positions of the stream's events. @type {Set<number>} */
  #own = new Set();
  #version = 0;

  /** Adds the positions of the stream's new events. The first call loads the last 10,000. */
  async #positions() {
    const query = {
      ...(this.#version > 0 ? { from: this.#version } : { order: "desc" }),
      limit: 10_000,
      preview: 1,
      consistency: "local",
    };
    try {
      for (const { position, version } of (
        await ask(path`/v1/streams/${this.stream}/events`, { query, signal: this.signal })
      ).events) {
        this.#own.add(position);
        this.#version = Math.max(this.#version, version);
      }
    } catch (error) {
      if (!(error instanceof Problem && error.status === 404)) throw error;
    }
    return this.#own;
  }
}

/**
 * @param {import("./main.js").Identity} who
 * @param {AbortSignal} signal
 * @param {{ stream: string, kind?: string, few?: boolean }} which few: show only the newest actions, and hide an empty list
 */
export function actionList(who, signal, { stream, kind, few: isShort }) {
  const deeds = new Deeds(stream, signal);
  let queue = Promise.resolve();
  /** @param {() => Promise<void>} load */
  const inTurn = (load) => {
    queue = queue.then(load).catch(() => {}); // a failed outcome is loaded again when its row becomes visible
  };
  const body = h("tbody");
  const names = [`Time, ${zone()}`, "Action", "Outcome", "By"];
  const table = h(
    "table",
    { class: "lines timers deeds", hidden: true },
    h(
      "thead",
      null,
      h(
        "tr",
        null,
        names.map((name) => h("th", { scope: "col" }, name)),
      ),
    ),
    body,
  );
  const notes = h("div", { class: "note loading" });
  const earlier = h("button", { type: "button", class: "quiet more", hidden: true, click: goBack }, "Earlier");
  const all = h("p", { hidden: true }, h("a", { href: to(["actions"], { stream }) }, "Show the full audit trail"));
  const place = h(
    "div",
    { hidden: isShort },
    isShort && h("h2", null, "Recent actions", today()),
    table,
    notes,
    earlier,
    all,
  );
  const maySeeRefusals = mayAdminister(who) || (who.read ?? []).length > 0;
  /** @type {{ since?: string, refusals: import("./deeds.js").Refusal[], missing?: string[] }} */
  let nodes = { refusals: [] };

  every(turn, signal, () =>
    drawAfter(async () => {
      const query = { limit: mostRefusals, nodes: "all", stream };
      [nodes] = await Promise.all([
        maySeeRefusals ? ask("/v1/refusals", { query, signal }) : nodes,
        mayAdminister(who) && deeds.newer(),
      ]);
    }),
  );
  return place;

  function goBack() {
    drawAfter(() => deeds.earlier()).catch(() => {}); // drawAfter displays the error
  }

  /** @param {() => Promise<void>} read */
  async function drawAfter(read) {
    try {
      await read();
      draw();
    } catch (error) {
      if (!(error instanceof Problem)) throw error;
      show(notes, complaint(error));
      place.hidden = Boolean(isShort) && error.status === 403; // the stream's page already shows this error
      throw error;
    }
  }

  function draw() {
    const found = [...deeds.known, ...nodes.refusals.map(refused)]
      .filter((deed) => !kind || deed.kind === kind)
      .sort((a, b) => Date.parse(b.time) - Date.parse(a.time));
    renew(
      body,
      isShort ? found.slice(0, few) : found,
      ({ key }) => key,
      (deed) => deedRow(deed, signal, isShort ? undefined : inTurn),
    );
    const { since, refusals, missing = [] } = nodes;
    const isWhole = deeds.from === 0 && missing.length === 0;
    const texts = [
      found.length === 0 && (isWhole ? "No actions are recorded." : "No actions were found in the data read so far."),
      deeds.from > 0 && `The log was searched back to position ${number(deeds.from)}.`,
      missing.length > 0 && `${list(missing)} did not respond, so appends rejected there are missing.`,
      since &&
        (!isShort || refusals.length > 0) &&
        `A node's list of rejected appends is cleared on restart. The last start was at ${at(since)}.`,
      refusals.length === mostRefusals && `These are the newest ${mostRefusals} rejected appends.`,
      !mayAdminister(who) &&
        !isShort &&
        `Your token sees only rejected appends${mayReadAll(who) ? "" : " to streams that it may read"}. An administrator sees the rest.`,
    ];
    show(notes, h("p", null, texts.filter(Boolean).join(" ")));
    table.hidden = found.length === 0;
    if (deeds.from === 0 && document.activeElement === earlier)
      document.querySelector("main")?.focus({ preventScroll: true });
    earlier.hidden = Boolean(isShort) || deeds.from === 0;
    all.hidden = !isShort || (found.length <= few && deeds.from === 0);
    place.hidden = Boolean(isShort) && found.length === 0 && isWhole;
  }
}

/**
 * Renders an action and polls its outcome until that is final. In a long list, an outcome that takes many requests is
 * polled only after its row becomes visible. It is also loaded once in advance, because printing cannot wait for
 * responses.
 * @param {Deed} deed
 * @param {AbortSignal} signal
 * @param {(load: () => Promise<void>) => void} [inTurn] loads the outcomes of a long list one after the other
 */
function deedRow({ time, kind, what, outcome, who }, signal, inTurn) {
  const result = h("span", null, "…");
  const waits = inTurn && ["Retries", "Drops", "Erasures"].includes(kind);
  if (waits) inTurn(loadOnce);
  async function loadOnce() {
    const isMissing = () => result.isConnected && result.textContent === "…";
    if (!isMissing()) return;
    const { text } = await outcome(signal);
    if (isMissing()) show(result, text);
  }
  async function follow() {
    const end = new AbortController();
    every(turn, AbortSignal.any([signal, end.signal]), async () => {
      const { text, isOpen } = await outcome(signal);
      show(result, text);
      if (!isOpen || !result.isConnected) end.abort();
    });
    return result;
  }
  return h(
    "tr",
    null,
    h("td", null, h("time", { datetime: time, title: exactly(time) }, when(time))),
    h("th", { scope: "row" }, what()),
    h("td", null, waits ? onSight(result, follow) : afterwards(follow())),
    h("td", { "data-name": "by:" }, who ? h("bdi", null, who) : h("span", { class: "note" }, "not recorded")),
  );
}
