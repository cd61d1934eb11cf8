// The State view: the list of projections, and streams by name.

import { changed, go, links, to } from "./address.js";
import { ask, each, isLeft, path } from "./api.js";
import { badge } from "./badge.js";
import { h, show } from "./dom.js";
import { complaint, later, latest } from "./later.js";
import { failedText } from "./parked.js";
import { mayDefineSome, mayListProjections, mayReadAll, readable } from "./rights.js";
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
  const side = h(
    "aside",
    { "aria-label": "Projections" },
    h("h2", null, "Projections"),
    later(projections(who, signal)),
  );
  if (mayReadAll(who)) {
    const table = h(
      "table",
      { class: "lines" },
      h("thead", null, h("tr", null, h("th", { scope: "col" }, "Stream"), h("th", { scope: "col" }, "Version"))),
      streams,
    );
    show(root, h("section", { class: "now" }, h("h1", null, "Streams"), field, table, more), side);
    more.addEventListener("click", () => list(String(more.dataset["after"])));
    list("");
  } else {
    const names = readable(who).map(({ name, address }) => h("li", null, h("a", { href: address }, name)));
    const none = names.length === 0 && h("p", { class: "note" }, "Your token may not read any.");
    show(
      root,
      h("section", { class: "now" }, h("h1", null, "Streams"), none, h("ul", { class: "names" }, names)),
      side,
    );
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
      const rows = all.filter(({ stream }) => prefix.startsWith("$") || !stream.startsWith("$")).map(streamRow);
      if (rows.length === 0 && found.next !== undefined) return await list(all.at(-1)?.stream ?? "");
      if (after) streams.append(...rows);
      else show(streams, rows.length > 0 ? rows : h("tr", null, h("td", null, "None.")));
      more.hidden = found.next === undefined;
      more.dataset["after"] = all.at(-1)?.stream ?? "";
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

/** @param {Stream} stream */
function streamRow({ stream, version }) {
  return h(
    "tr",
    null,
    h("th", { scope: "row", class: "mono" }, h("a", { href: links.stream(stream) }, h("bdi", null, stream))),
    h("td", null, number(version)),
  );
}

/** @typedef {{ name: string, state: string, guarding: boolean, progress?: number, rows?: import("./parked.js").Failed, warnings?: string[] }} Projection */

/** @param {import("./main.js").Identity} who @param {AbortSignal} signal */
async function projections(who, signal) {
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
  return [
    found.length === 0 && h("p", { class: "note" }, none),
    h("ul", { class: "projections" }, found.map(item)),
    h(
      "p",
      { class: "buttons" },
      (mayReadAll(who) || mayDefineSome(who)) &&
        h(
          "a",
          { class: "button", href: to(["projection"]) },
          mayDefineSome(who) ? "Define a new one" : "Try a new one",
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
  ];
}

/** @param {Projection} projection */
function item({ name, state, guarding, progress, rows, warnings = [] }) {
  const marks = [
    guarding && badge("guards appends"),
    state === "building" && badge(`being built, ${Math.floor(100 * (progress ?? 0))} %`, "going"),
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
