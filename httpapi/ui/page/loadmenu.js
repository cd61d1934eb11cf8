// The Load menu of a projection's table, which selects and sorts rows on the node.

import { note } from "./address.js";
import { h, show } from "./dom.js";
import { menu } from "./menu.js";
import { number } from "./words.js";

export const most = 50_000; // maximum number of rows loaded into the browser

/**
 * @param {import("./address.js").Place} place
 * @param {AbortSignal} signal
 * @param {() => void} changed
 */
export function loadMenu(place, signal, changed) {
  let [typing, offered] = [0, ""];
  const field = (/** @type {string} */ id, /** @type {string} */ placeholder) =>
    h("input", { id, placeholder, value: place.query.get(id), autocomplete: "off", spellcheck: "false", input: typed });
  const [prefix, where] = [field("prefix", "account-4"), field("where", "state.balance < 0")];
  const match = field("match", '{"open": true}');
  const range = field("range", '{"total": {"gte": 100}}');
  const index = h("select", { id: "index", change: typed }, h("option", { value: place.query.get("index") ?? "" }));
  const descending = h("input", { type: "checkbox", checked: place.query.get("order") === "desc", change: typed });
  const choice = [h("label", { for: "index" }, "Index"), index];
  const byKey = [h("label", { for: "prefix" }, "Key prefix (case-sensitive)"), prefix];
  const byIndex = [
    h("label", { for: "match" }, "Values of its leading fields, in JSON"),
    match,
    h("label", { for: "range" }, "Range of the next field, in JSON"),
    range,
    h("p", { class: "column" }, h("label", null, descending, "Descending")),
  ];
  const summary = h("strong");
  const { element } = menu(
    "Load",
    h("p", { class: "note" }, `The page loads up to ${number(most)} rows. These filters run on the node.`),
    choice,
    byKey,
    byIndex,
    h("label", { for: "where" }, "Condition in CEL"),
    where,
  );
  offerIndexes({});
  update();
  return { element, summary, query, offerIndexes };

  function query() {
    return {
      index: index.value,
      prefix: index.value ? "" : prefix.value,
      match: index.value && match.value,
      range: index.value && range.value,
      order: index.value && descending.checked ? "desc" : "",
      where: where.value,
    };
  }

  /** Lists the indexes, and keeps the selected one even if it is unknown. @param {Record<string, string[]>} indexes */
  function offerIndexes(indexes) {
    if (offered === JSON.stringify(indexes)) return;
    offered = JSON.stringify(indexes);
    const labels = new Map([["", "None: key order"]]);
    for (const [name, fields] of Object.entries(indexes)) labels.set(name, `${name}: ${fields.join(", ")}`);
    if (!labels.has(index.value)) labels.set(index.value, index.value);
    const options = [...labels].map(([value, label]) => h("option", { value, selected: value === index.value }, label));
    show(index, options);
    for (const one of choice) one.hidden = labels.size === 1;
  }

  function update() {
    const now = query();
    for (const one of byKey) one.hidden = now.index !== "";
    for (const one of byIndex) one.hidden = now.index === "";
    const keys = now.prefix && `keys that begin with ${now.prefix}`;
    const parts = [keys, now.match, now.range, now.where].filter(Boolean);
    show(summary, parts.length > 0 && `Loaded only: ${parts.join(", ")}.`);
  }

  function typed() {
    clearTimeout(typing);
    typing = window.setTimeout(() => {
      if (signal.aborted) return;
      note(query());
      update();
      changed();
    }, 250);
  }
}
