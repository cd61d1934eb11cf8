// The event panel: payload, projection changes, delivery status and causation chain.

import { links, to } from "./address.js";
import { ask, Problem, path, send } from "./api.js";
import { today } from "./asof.js";
import { chain } from "./chain.js";
import { corrections, decidedOn, decisionOf, linkAsOf } from "./decision.js";
import { changeTable, differences, hasEffect } from "./difference.js";
import { copies, h } from "./dom.js";
import { handled } from "./handled.js";
import { afterwards, later } from "./later.js";
import { mayAdminister, mayReadAll } from "./rights.js";
import { saidIn, transcript, withMeta } from "./said.js";
import { indented, pretty, saves, verbatim } from "./value.js";
import { at, exactly, number, size } from "./words.js";

/** @typedef {import("./feed.js").Event} Event */

/** @param {number} position @param {import("./main.js").Identity} who @param {AbortSignal} signal */
export async function eventAt(position, who, signal) {
  /** @type {Event} */
  let event;
  try {
    event = await ask(path`/v1/events/${position}`, { query: { preview: 65536, consistency: "local" }, signal });
  } catch (error) {
    if (error instanceof Problem && error.status === 404) return missing(position, error);
    if (!(error instanceof Problem) || error.status !== 403) throw error;
    return h("p", { class: "note" }, "Your token may not read this event."); // the token may cover only a projection's rows
  }
  event = await withMeta(event, signal);
  const system = event.stream.startsWith("$");
  const said = saidIn(event);
  const decision = system ? null : decisionOf(position, signal);
  const ifKnown = Promise.resolve(decision).catch(() => null); // its own section shows the error
  return [
    h("h2", { tabindex: "-1" }, h("bdi", null, event.type)),
    h(
      "p",
      { class: "note" },
      h("a", { href: links.stream(event.stream), class: "mono" }, h("bdi", null, event.stream)),
      `, version ${number(event.version)}`,
    ),
    h(
      "p",
      { class: "note" },
      `Position ${number(position)}. ${exactly(event.time)}`,
      event.by && [", by ", h("bdi", { class: "mono" }, event.by)],
    ),
    afterwards(ifKnown.then((found) => corrections(event, found, signal))),
    event.upcast_error && h("p", { class: "problem" }, `Upcasting to the latest schema failed: ${event.upcast_error}`),
    said.length > 0 && [h("h3", null, "Conversation"), transcript(said)],
    h("h3", null, "Data"),
    data(event, who, signal),
    decision && later(decision.then((found) => decidedOn(event, found, signal))),
    !system && later(changes(event, ifKnown, who, signal)),
    !system && later(handled(position, who, signal)),
    h("h3", null, "Causes and effects", today()),
    later(chain(event, who, signal)),
    details(event),
    h("h3", null, "Proof"),
    proof(event),
  ];
}

/** Renders the placeholder for a position that has no event. @param {number} position @param {Problem} error */
const missing = (position, error) => [
  h("h2", { tabindex: "-1" }, `Position ${number(position)}`),
  h("p", { class: "note" }, error.message.includes("deleted") ? "This event was deleted." : "There is no event yet."),
];

/** @param {Event} event @param {import("./main.js").Identity} who @param {AbortSignal} signal */
function data(event, who, signal) {
  if (event.erased) return later(erasure(event.position, who, signal));
  const whole = async () => {
    const all = await ask(path`/v1/events/${event.position}`, { query: { consistency: "local" } });
    return all.data_base64 ?? indented(all.data);
  };
  if (event.data_size !== undefined) {
    const save = saves(whole, `event-${event.position}.json`, `Save all ${size(event.data_size)}`);
    return event.data_preview ? [verbatim(event.data_preview), " ", save] : save;
  }
  if (event.data_base64 !== undefined)
    return [h("p", { class: "note" }, event.content_type ?? ""), verbatim(event.data_base64)];
  return pretty(event.data ?? null);
}

/**
 * Shows who erased an event's data, and why.
 * @param {number} position
 * @param {import("./main.js").Identity} who
 * @param {AbortSignal} signal
 */
async function erasure(position, who, signal) {
  if (!mayAdminister(who)) return h("p", { class: "note" }, "Its data is erased. An administrator can see why.");
  const { erasures } = await ask("/v1/erasures", { query: { position, consistency: "local" }, signal });
  const found = erasures[0];
  if (!found) return h("p", { class: "note" }, "Its data is erased.");
  const by = [found.by, found.caller && `token ${found.caller}`].filter(Boolean).join(" with ");
  return [
    h("p", { class: "note" }, `Its data was erased ${at(found.time)}${by && `, by ${by}`}.`),
    h("p", null, h("bdi", null, found.reason)),
  ];
}

/**
 * Lists the projection rows that the event changed.
 * @param {Event} event
 * @param {Promise<import("./decision.js").Decision | null>} decision
 * @param {import("./main.js").Identity} who
 * @param {AbortSignal} signal
 */
async function changes({ position, erased }, decision, who, signal) {
  const found = await ask(path`/v1/events/${position}/changes`, { query: { consistency: "local" }, signal });
  /** @param {{ projection: string, key: string, before?: any, after?: any, failed?: string }} change */
  const row = ({ projection, key, before, after, failed }) => [
    h(
      "p",
      { class: "note" },
      h("a", { href: links.row(projection, key), class: "mono" }, h("bdi", null, key)),
      " in ",
      h("a", { href: links.projection(projection) }, projection),
      before !== undefined &&
        afterwards(
          decision.then(
            (known) => known && [" · ", linkAsOf(["row", projection, key], known.summary.as_of, "Row before")],
          ),
        ),
    ),
    failed
      ? h("p", { class: "problem" }, `It stopped this row: ${failed}`)
      : after === undefined
        ? h("p", null, "It deleted this row.")
        : differences(before, after).length > 0
          ? changeTable(differences(before, after))
          : h("p", { class: "note" }, "Its values are unchanged."),
  ];
  const effects = found.changes.filter(hasEffect);
  const all = mayReadAll(who) || who.projections?.includes("*");
  const none = erased
    ? "None: projections were rebuilt without the erased data."
    : all
      ? "No projection rows changed."
      : "No row that your token may see.";
  return [
    h("h3", null, "Projection changes"),
    effects.length === 0 && h("p", { class: "note" }, none),
    effects.flatMap(row),
    !all && effects.length > 0 && h("p", { class: "note" }, "Rows that your token may not see are missing here."),
    found.next && h("p", { class: "note" }, "It changed more rows than fit here."),
    found.building?.length > 0 && h("p", { class: "note" }, `Still being built: ${found.building.join(", ")}`),
  ];
}

/** Renders the event's optional and rarely needed fields. @param {Event} event */
function details(event) {
  /** @type {[string, import("./dom.js").Child][]} */
  const facts = [
    ["Type", h("a", { href: to(["log"], { type: event.type }) }, "All events of this type")],
    ["Tags", event.tags?.flatMap((tag) => [h("a", { href: to(["log"], { tag }) }, tag), " "])],
    [
      "Correlation",
      event.correlation_id &&
        h("a", { href: to(["log"], { correlation_id: event.correlation_id }) }, event.correlation_id),
    ],
    ["Compensates", event.compensates],
    ["History", event.history ? "Yes: workflows and most consumer groups skip it" : undefined],
    ["Schema", event.schema],
    ["Trace", event.traceparent],
    ["ID", event.id],
  ];
  return [
    h("h3", null, "Details"),
    h(
      "dl",
      { class: "facts" },
      facts.filter(([, v]) => v).map(([name, v]) => h("div", null, h("dt", null, name), h("dd", null, v))),
    ),
    event.meta && [h("h3", null, "Meta"), pretty(event.meta, "Meta")],
  ];
}

/**
 * Offers the receipt and the command that verifies it. A page served by a node cannot itself vouch for that node.
 * @param {Event} event
 */
function proof({ position, erased }) {
  const file = `event-${position}.tlog-proof`;
  const command = `cairn verify --receipt ${file}`;
  const receipt = async () => (await send(path`/v1/receipts/${position}`)).text;
  return [
    h(
      "p",
      { class: "note" },
      "The receipt proves offline that the event is in the log. ",
      erased ? "It contains only a digest of the data, which was erased." : "It contains the event's data.",
    ),
    h("p", null, saves(receipt, file, "Save the receipt")),
    h("p", { class: "command" }, h("code", null, command), copies(command)),
  ];
}
