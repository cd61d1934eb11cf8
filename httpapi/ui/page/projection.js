// The page of a projection, with tabs for its rows and its definition.

import { changed, links, to } from "./address.js";
import { ask, path } from "./api.js";
import { AsOf, timeIn, today } from "./asof.js";
import { warnings } from "./badge.js";
import { buildText } from "./buildprogress.js";
import { definition } from "./definition.js";
import { h, heading, show } from "./dom.js";
import { firstSteps } from "./firststeps.js";
import { every } from "./live.js";
import { failedText } from "./parked.js";
import { rowList } from "./projectionrows.js";
import { renew } from "./renew.js";
import { tableOf } from "./sqltables.js";
import { number } from "./words.js";

/**
 * @typedef {{ key: string, position: number, reason: string }} Failure
 * @typedef {{ name: string, generation: number, state: string, progress: number, definition: any, next?: Status,
 *   blocked?: { position: number, reason: string }, withdrawn?: { blocked_by: number },
 *   rows?: import("./parked.js").Failed, failures?: Failure[], warnings?: string[] }} Status
 */

/** @type {import("./main.js").View} */
export function projection(frame) {
  const { root, place, signal, who, title } = frame;
  const name = place.path[1] ?? "";
  const isDefinition = name === "" || place.query.get("tab") === "definition";
  title(name || "New projection");
  const standing = h("div", { class: "standing" });
  const content = h("div");
  const tab = (/** @type {string} */ text, /** @type {boolean} */ isHere, /** @type {string | null} */ tab) =>
    h("a", { href: to(place.path, { tab }), "aria-current": isHere && "page" }, text);
  const query = { failures: place.query.get("stopped"), consistency: "local" };
  const tabs = name && [
    h(
      "nav",
      { class: "tabs", "aria-label": name },
      tab("Rows", !isDefinition, null),
      tab("Definition", isDefinition, "definition"),
    ),
    standing,
  ];
  const then = isDefinition ? "" : timeIn(place);
  const asOf = new AsOf(root, "The rows result from applying the current definition to the events up to then.");
  asOf.show(then);
  const sql =
    who.sql &&
    h("a", { class: "button", href: to(["sql"], { draft: `select * from ${tableOf(name)}` }) }, "Open in SQL");
  const head = heading(
    h("a", { href: to(["state"]) }, "State"),
    name ? h("bdi", null, name) : "New projection",
    !isDefinition && [sql, asOf.menu.element],
  );
  const guide = h("div", { class: "guide" });
  show(root, h("section", { class: "now" }, head, asOf.line, tabs, content, guide));
  if (!isDefinition)
    firstSteps(who, signal).then(
      (steps) => show(guide, steps?.querySelector("[aria-current]") && steps),
      () => {}, // the rows are shown without the guide
    );
  const list = isDefinition ? null : rowList(frame, name, then);
  if (name) every(2000, signal, async () => tell(await read()));
  if (list) show(content, list.elements);
  else definition(frame, content, name);

  /** Reads the status, with the slowest voter during a build. @returns {Promise<Status>} */
  async function read() {
    const address = path`/v1/projections/${name}`;
    const status = await ask(address, { query, signal });
    const newest = status.next ?? status;
    if (newest.state !== "building" || newest.blocked) return status;
    // `cairn ui` may be connected to a node before release 0.10, which rejects the parameter.
    return ask(address, { query: { ...query, voters: "true" }, signal }).catch(() => status);
  }

  /** @param {Status} status */
  function tell(status) {
    list?.offerIndexes(status.definition.indexes ?? {});
    renew(
      standing,
      [{ ...status, position: 0, head: 0 }],
      () => "standing",
      (one) => {
        const said = h("div", null, standingOf(one, changed(place, { stopped: "all" })));
        if (said.hasChildNodes()) said.prepend(today());
        return said;
      },
    );
  }
}

/**
 * Renders the build progress, warnings and failures that affect the rows.
 * @param {Status} status
 * @param {string} all the address with all failures
 */
function standingOf(status, all) {
  const { name, state, next, blocked, withdrawn, rows, failures = [], warnings: said } = status;
  const stop = next?.blocked ?? blocked;
  const more = (rows?.failed ?? 0) - failures.length;
  return [
    warnings([
      state === "building" && `It is being built: ${buildText(status)}.`,
      next && `A newer definition is being built: ${buildText(next)}. The rows still use the old one.`,
      ...(next?.warnings ?? said ?? []),
    ]),
    stop &&
      h(
        "p",
        { class: "problem" },
        "It can't go live: ",
        eventLink(stop.position),
        ` may belong to any row. ${stop.reason}`,
      ),
    withdrawn &&
      h(
        "p",
        { class: "problem" },
        "A later definition is not active, because ",
        eventLink(withdrawn.blocked_by),
        " may belong to any row. Correct it and define it again.",
      ),
    failures.length > 0 && [
      h("h2", null, rows ? failedText(rows) : "Stopped"),
      [...new Set(failures.map(({ reason }) => reason))].map((reason) => [
        h("p", { class: "problem" }, reason),
        h(
          "ul",
          { class: "failures" },
          failures.filter((one) => one.reason === reason).map((one) => failure(name, one)),
        ),
      ]),
      h(
        "p",
        { class: "note" },
        more > 0 && [h("a", { href: all }, `Show ${number(more)} more`), ". "],
        "Fix the definition to rebuild all rows.",
      ),
    ],
  ];
}

/** @param {string} name of the projection @param {Failure} failure */
const failure = (name, { key, position }) =>
  h(
    "li",
    null,
    key && [h("a", { href: links.row(name, key), class: "mono" }, h("bdi", null, key)), " at "],
    eventLink(position),
  );

/** @param {number} position */
const eventLink = (position) => h("a", { href: links.event(position) }, `event ${number(position)}`);
