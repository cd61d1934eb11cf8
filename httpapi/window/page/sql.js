// Questions in SQL. ‘cairn ui’ answers them on the reader's own machine. Nodes don't: the work of a query has no limit, and
// erasures would have to reach its copies of the data.
import { note, to } from "./address.js";
import { ask, isLeft } from "./api.js";
import { copies, h, show } from "./dom.js";
import { complaint, latest } from "./later.js";
import { table } from "./table.js";
import { number } from "./words.js";

const example = "select type, count(*) as events from events group by 1 order by 2 desc";
const patience = 3600; // seconds; the first question copies the tables

/** @type {import("./main.js").View} */
export function sql({ root, place, signal, who, title }) {
  title("SQL");
  const head = [h("p", { class: "note" }, h("a", { href: to(["state"]) }, "Projections")), h("h1", null, "Ask in SQL")];
  if (!who.sql) return show(root, h("section", { class: "now wide" }, head, elsewhere()));
  const renewed = latest(signal);
  const text = h("textarea", {
    id: "query",
    rows: 4,
    spellcheck: "false",
    autocapitalize: "off",
    class: "mono query",
    keydown: keys,
  });
  text.value = place.query.get("draft") ?? example; // an address only fills the field: a link must not start work
  const status = h("div", { role: "status" });
  const rows = h("div", { class: "rowtable" });
  const stop = h("button", { type: "button", hidden: true, click: end }, "Stop");
  const label = h("label", { for: "query" }, "Query");
  const about =
    "The SQL is that of SQLite. Each projection is a table, with _ for - in its name, and the table events has all events. " +
    "The tables are copies on this machine, and keep erased data until your next question.";
  const buttons = h("p", { class: "buttons" }, h("button", { type: "button", click: run }, "Ask"), stop);
  show(
    root,
    h("section", { class: "now wide" }, head, h("p", { class: "note" }, about), label, text, buttons, status, rows),
  );
  let asked = text.value;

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
    if (text.value !== asked) note({ if: null, by: null, sort: null, down: null }); // they were about other columns
    asked = text.value;
    note({ draft: asked });
    show(rows);
    show(status, h("p", { class: "note" }, "Asking … The first time takes longer, because the tables are copied."));
    stop.hidden = false;
    try {
      /** @type {{ columns: string[], rows: any[][], more: boolean, warnings: string[] }} */
      const found = await ask("/sql", {
        method: "POST",
        body: asked,
        media: "text/plain",
        within: patience,
        signal: ends,
      });
      const cut = `There are more rows than these ${number(found.rows.length)}. ‘cairn sql -o csv’ writes all of them.`;
      const warnings = [...found.warnings, ...(found.more ? [cut] : [])];
      show(
        status,
        h("p", { class: "hidden" }, "Answered."),
        warnings.map((warning) => h("p", { class: "careful" }, warning)),
      );
      show(rows, table({ names: found.columns, lines: found.rows.map((values) => ({ values })) }, "answer", ends));
    } catch (error) {
      if (isLeft(error)) return;
      show(status, complaint(error));
    }
    if (document.activeElement === stop) text.focus();
    stop.hidden = true;
  }
}

/** What stands here if a node serves the page. */
const elsewhere = () => [
  h("p", null, "Nodes don't answer SQL. This command opens the same page, and answers it on your machine:"),
  h("p", { class: "command" }, h("code", null, "cairn ui"), copies("cairn ui")),
  h(
    "p",
    { class: "note" },
    "Without it, the table of each projection can choose, sort and sum its rows, and save them as CSV.",
  ),
];
