// The SQL view. ‘cairn ui’ runs queries on the user's machine. Nodes do not run them, because the cost of a query is
// unbounded and erasures would have to reach its copies of the data.
import { note, to } from "./address.js";
import { ask, isLeft } from "./api.js";
import { AsOf, stateAsOf, timeIn } from "./asof.js";
import { warnings } from "./badge.js";
import { copies, h, heading, show } from "./dom.js";
import { complaint, later, latest } from "./later.js";
import { sheetOf } from "./sheet.js";
import { tableList } from "./sqltables.js";
import { forgetQuestion, Table } from "./table.js";
import { number } from "./words.js";

const example = "select type, count(*) as events from events group by 1 order by 2 desc";
const patience = 3600; // timeout in seconds; the first query copies the tables

const about =
  "Queries use SQLite, which keeps 15 significant digits of a decimal number. A projection's own table keeps all digits. " +
  "The tables are copies on this machine, and keep erased data until your next query.";

/** @type {import("./main.js").View} */
export function sql({ root, place, signal, who, title }) {
  title("SQL");
  const above = h("a", { href: to(["state"]) }, "State");
  if (!who.sql) return show(root, h("section", { class: "now" }, heading(above, "SQL query"), elsewhere()));
  const renewed = latest(signal);
  const then = timeIn(place);
  const asOf = new AsOf(root, "Queries run with the tables as they were then.");
  asOf.show(then);
  const text = h("textarea", {
    id: "query",
    rows: 4,
    spellcheck: "false",
    autocapitalize: "off",
    class: "mono query",
    keydown: keys,
    change: () => note({ draft: text.value }),
  });
  text.value = place.query.get("draft") ?? example; // the URL only prefills the field, because a link must not run a query
  const status = h("div", { role: "status" });
  const rows = h("div");
  const stop = h("button", { type: "button", hidden: true, click: end }, "Stop");
  const buttons = h(
    "p",
    { class: "buttons" },
    h("button", { type: "button", class: "primary", click: run }, "Run"),
    stop,
  );
  const form = [h("label", { for: "query" }, "Query"), text, h("p", { class: "note" }, about), buttons];
  show(
    root,
    h("section", { class: "now" }, heading(above, "SQL query", asOf.menu.element), asOf.line, form, status, rows),
    h("aside", { "aria-label": "Tables" }, h("h2", null, "Tables"), later(tableList(who, insert, signal))),
  );
  let asked = text.value;

  /** @param {string} name */
  function insert(name) {
    text.setRangeText(name, text.selectionStart, text.selectionEnd, "end");
    text.focus();
  }

  /** @param {KeyboardEvent} event */
  function keys({ key, ctrlKey, metaKey }) {
    if (key === "Enter" && (ctrlKey || metaKey)) run();
  }

  function end() {
    renewed();
    text.focus();
    stop.hidden = true;
    show(status, h("p", null, "Stopped."));
  }

  async function run() {
    const ends = renewed();
    if (text.value !== asked) forgetQuestion();
    asked = text.value;
    note({ draft: asked });
    show(rows);
    show(status, h("p", { class: "note" }, "Running … The first query takes longer, because the tables are copied."));
    stop.hidden = false;
    try {
      const request = { method: "POST", query: stateAsOf(then), body: asked, media: "text/plain", within: patience };
      /** @type {{ columns: string[], rows: any[][], more: boolean, warnings: string[] }} */
      const found = await ask("/sql", { ...request, signal: ends });
      const cut = `Only ${number(found.rows.length)} rows are shown. ‘cairn sql -o csv’ writes all of them.`;
      show(status, h("p", { class: "hidden" }, "Finished."), warnings([...found.warnings, found.more && cut]));
      const table = new Table("results", ends, { past: then });
      const lines = found.rows.map((values) => ({ values }));
      table.show(sheetOf(found.columns, lines));
      show(rows, table.element);
    } catch (error) {
      if (isLeft(error)) return;
      show(status, complaint(error));
    }
    if (document.activeElement === stop) text.focus();
    stop.hidden = true;
  }
}

/** Renders the notice shown when a node, rather than ‘cairn ui’, serves the page. */
const elsewhere = () => [
  h("p", null, "Nodes do not run SQL. This command opens the same page and runs queries on your machine:"),
  h("p", { class: "command" }, h("code", null, "cairn ui"), copies("cairn ui")),
  h(
    "p",
    { class: "note" },
    "Without it, you can still filter, sort and sum the rows of each projection, and save them as CSV.",
  ),
];
