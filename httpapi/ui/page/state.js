// The State view: the list of projections, and streams by name.

import { changed, go, links, to } from "./address.js";
import { ask, each, isLeft, path } from "./api.js";
import { badge } from "./badge.js";
import { percent } from "./buildprogress.js";
import { h, show } from "./dom.js";
import { complaint, later, latest } from "./later.js";
import { categoryOf } from "./named.js";
import { failedText } from "./parked.js";
import { runsProcesses } from "./processes.js";
import { mayDefineSome, mayListGroups, mayListProjections, mayReadAll, readable } from "./rights.js";
import { number } from "./words.js";

/** @type {import("./main.js").View} */
export function state({ root, place, signal, who, title }) {
  title("State");
  let prefix = place.query.get("prefix") ?? "";
  const renewed = latest(signal);
  const streams = h("tbody", { class: "loading" });
  const more = h("button", { type: "button", class: "quiet more", hidden: true }, "More");
  const field = h("input", {
    "aria-label": "Streams that begin with",
    placeholder: "Streams that begin with …",
    autocomplete: "off",
    spellcheck: "false",
    input: search,
  });
  field.value = prefix;
  const workflows = workflowNames(who, signal);
  const side = h("aside", { "aria-label": "Streams" }, h("h2", null, "Streams"));
  show(
    root,
    h(
      "section",
      { class: "now", "aria-label": "Projections" },
      h("h1", null, "Projections"),
      later(projections(who, workflows, signal)),
    ),
    side,
  );
  if (mayReadAll(who)) {
    const table = h(
      "table",
      { class: "lines" },
      h("thead", null, h("tr", null, h("th", { scope: "col" }, "Stream"), h("th", { scope: "col" }, "Version"))),
      streams,
    );
    side.append(field, table, more);
    more.addEventListener("click", () => list(String(more.dataset["after"])));
    list("");
  } else {
    const names = readable(who).map(({ name, address }) => h("li", null, h("a", { href: address }, name)));
    const none = names.length === 0 && h("p", { class: "note" }, "Your token may not read any.");
    side.append(none || h("ul", { class: "names" }, names));
  }

  function search() {
    prefix = field.value.trim();
    go(changed(place, { prefix: prefix || null }), { passing: true });
    list("");
  }

  /** Loads the page of streams that follows the given name. @param {string} after */
  async function list(after) {
    if (!after) more.hidden = true;
    try {
      const query = { prefix, after, limit: 100, consistency: "local" };
      const found = await ask("/v1/streams", { query, signal: renewed() });
      /** @type {Stream[]} */
      const all = found.streams;
      const collapsed = (await workflows).filter((name) => !prefix.startsWith(name));
      const visible = all.filter(({ stream }) => prefix.startsWith("$") || !stream.startsWith("$"));
      const rows = streamRows(visible, collapsed);
      // The page may have ended at a deleted stream, which only the link names.
      const last = new URLSearchParams(found.next?.split("?")[1]).get("after") ?? "";
      const skipped = collapsed.find((name) => last.startsWith(`${name}-`));
      const next = skipped ? `${skipped}-\u{10ffff}` : last;
      if (after) streams.append(...rows);
      else show(streams, rows.length > 0 || found.next ? rows : h("tr", null, h("td", null, "None.")));
      if (found.next !== undefined && (skipped || rows.length === 0)) return await list(next);
      more.hidden = found.next === undefined;
      more.dataset["after"] = next;
    } catch (error) {
      if (!isLeft(error)) show(streams, h("tr", null, h("td", null, complaint(error))));
    }
  }
  return (next) => {
    place = next;
    return (next.query.get("prefix") ?? "") === prefix;
  };
}

/** @typedef {{ stream: string, version: number }} Stream */

/** @param {import("./main.js").Identity} who @param {AbortSignal} signal @returns {Promise<string[]>} */
async function workflowNames(who, signal) {
  const request = { query: { limit: 1000, consistency: "local" }, signal };
  const found = mayListGroups(who) ? await ask("/v1/groups", request).catch(() => null) : null; // without them, nothing is collapsed
  /** @type {import("./groups.js").Group[]} */
  const groups = found?.groups ?? [];
  return groups.filter(runsProcesses).map(({ name }) => name);
}

/** Renders streams, with one line for all those of a workflow definition. @param {Stream[]} all @param {string[]} workflows */
function streamRows(all, workflows) {
  return all.flatMap((one, i) => {
    const name = categoryOf(one.stream);
    if (!workflows.includes(name)) return [streamRow(one)];
    if (one.stream === name || all[i - 1]?.stream.startsWith(`${name}-`)) return [];
    const link = h("a", { href: to(["state"], { prefix: name }) }, `Streams of workflow ${name}`);
    return [h("tr", null, h("td", { colspan: 2, class: "note" }, link))];
  });
}

/** @param {Stream} stream */
function streamRow({ stream, version }) {
  return h(
    "tr",
    null,
    h("th", { scope: "row", class: "mono" }, h("a", { href: links.stream(stream) }, h("bdi", null, stream))),
    h("td", null, number(version)),
  );
}

/** @typedef {{ name: string, state: string, guarding: boolean, progress?: number, next?: { progress: number, blocked?: object }, rows?: import("./parked.js").Failed, warnings?: string[] }} Projection */

/** @param {import("./main.js").Identity} who @param {Promise<string[]>} workflows @param {AbortSignal} signal */
async function projections(who, workflows, signal) {
  const query = { consistency: "local" };
  const names = (who.projections ?? []).filter((name) => name !== "*");
  const mayList = mayListProjections(who);
  const none = mayList
    ? "None. A projection builds a read model from events, such as the balance of an account."
    : "Your token may not read any.";
  /** @type {Projection[]} */
  const found = mayList
    ? (await ask("/v1/projections", { query, signal })).projections
    : await each(names, (name) => path`/v1/projections/${name}`, { query, signal });
  const internal = await workflows;
  const ofWorkflows = found.filter(({ name }) => internal.includes(name));
  return [
    found.length === 0 && h("p", { class: "note" }, none),
    h("ul", { class: "projections" }, found.filter((one) => !ofWorkflows.includes(one)).map(item)),
    h(
      "p",
      { class: "buttons" },
      (mayReadAll(who) || mayDefineSome(who)) &&
        h(
          "a",
          { class: "button", href: to(["projection"]) },
          mayDefineSome(who) ? "Define a new one" : "Dry-run a new one",
        ),
      who.sql && h("a", { class: "button", href: to(["sql"]) }, "Open in SQL"),
    ),
    !who.sql &&
      found.length > 0 &&
      h(
        "p",
        { class: "note" },
        h("a", { href: to(["sql"]) }, "SQL"),
        " needs the command ",
        h("code", null, "cairn ui"),
        ".",
      ),
    ofWorkflows.length > 0 && [
      h("h2", null, "Lists of workflows"),
      h("ul", { class: "projections" }, ofWorkflows.map(item)),
    ],
  ];
}

/** @param {Projection} projection */
function item({ name, state, guarding, progress, next, rows, warnings = [] }) {
  const marks = [
    guarding && badge("guards appends"),
    state === "building" && badge(`being built, ${percent(progress ?? 0)}`, "going"),
    next && !next.blocked && badge(`being rebuilt, ${percent(next.progress)}`, "going"),
    rows && rows.failed > 0 && badge(failedText(rows), "bad"),
    warnings.length > 0 && badge("has a warning", "warn"),
  ];
  return h(
    "li",
    null,
    h("a", { href: links.projection(name) }, name),
    marks.map((mark) => mark && [" ", mark]),
  );
}
