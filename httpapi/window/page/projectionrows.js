// The rows of a projection, as a table with a column for each member.
import { links, note, to } from "./address.js";
import { ask, isLeft, path } from "./api.js";
import { h, show } from "./dom.js";
import { isObject } from "./json.js";
import { complaint, latest } from "./later.js";
import { table } from "./table.js";
import { count, number } from "./words.js";

/** @typedef {{ key: string, state: any, events: number, position: number, failed?: { position: number, reason: string } }} Row */

const most = 50_000; // rows that a browser holds
const columns = 100; // members may be named by data, and then there is no end of them

/** The rows as they are, with fields that have the node choose some. @param {import("./main.js").Frame} frame @param {string} name */
export function rowList({ place, signal }, name) {
  const renewed = latest(signal);
  let typing = 0;
  const field = (/** @type {string} */ parameter, /** @type {string} */ label) => {
    const input = h("input", {
      "aria-label": label,
      placeholder: label,
      autocomplete: "off",
      spellcheck: "false",
      input: typed,
    });
    input.value = place.query.get(parameter) ?? "";
    return input;
  };
  const prefix = field("prefix", "Rows that begin with …");
  const where = field("where", "Condition, such as state.balance < 0");
  const status = h("div", { role: "status" });
  const rows = h("div", { class: "rowtable later" });
  const sql = h(
    "a",
    { class: "button", href: to(["sql"], { draft: `select * from "${name.replace(/[-.]/g, "_")}"` }) },
    "Ask in SQL",
  );
  look();
  return [h("div", { class: "choice" }, prefix, where, sql), status, rows];

  function typed() {
    clearTimeout(typing);
    typing = window.setTimeout(() => {
      if (signal.aborted) return;
      note({ prefix: prefix.value || null, where: where.value || null });
      look();
    }, 250);
  }

  /** Rows of an earlier condition never stay under a new one. */
  async function look() {
    const ends = renewed();
    rows.hidden = false;
    show(rows);
    show(status);
    try {
      const tell = (/** @type {number} */ n) =>
        show(rows, h("p", { class: "note" }, `Loading: ${count(n, "row")} so far …`));
      const { found, isPart, untested, why } = await read(
        name,
        { prefix: prefix.value, where: where.value },
        tell,
        ends,
      );
      const sheet = sheetOf(found, name);
      const warnings = [
        isPart &&
          `There are more rows than these ${number(found.length)}. Counts, sums and CSV lack them: type a condition, or ask in SQL.`,
        untested > 0 && `${count(untested, "row")} can't be tested: ${why}`,
        sheet.names.length > columns &&
          `The table has the first ${columns} members only. Choose a row to see all of it.`,
      ];
      show(
        status,
        warnings.map((text) => text && h("p", { class: "careful" }, text)),
      );
      show(rows, table(sheet, name, ends));
    } catch (error) {
      if (isLeft(error)) return;
      rows.hidden = true;
      show(rows);
      show(status, complaint(error));
    }
  }
}

/**
 * Reads all rows as of one position.
 * @param {string} name
 * @param {{ prefix: string, where: string }} which
 * @param {(rows: number) => void} tell gets how many there are so far
 * @param {AbortSignal} signal
 */
async function read(name, which, tell, signal) {
  /** @type {Row[]} */
  const found = [];
  let [untested, why] = [0, ""];
  for (let rest = {}; ; tell(found.length)) {
    const query = { ...which, ...rest, limit: 1000, consistency: "local" };
    const { rows, next, failed, as_of: asOf } = await ask(path`/v1/projections/${name}/rows`, { query, signal });
    found.push(...rows);
    untested += failed?.rows ?? 0;
    why ||= failed ? `${failed.key}: ${failed.reason}` : "";
    if (!next || found.length >= most) return { found, isPart: Boolean(next), untested, why };
    rest = { after: next, at_position: asOf };
  }
}

/**
 * The columns are in the order of their names, whichever rows there are.
 * @param {Row[]} rows
 * @param {string} name of the projection that has them; "" = none yet
 * @returns {import("./sheet.js").Sheet}
 */
export function sheetOf(rows, name) {
  const members = [...new Set(rows.flatMap(({ state }) => (isObject(state) ? Object.keys(state) : [])))]
    .sort()
    .slice(0, columns);
  return {
    names: [members.includes("Row") ? "Key of the row" : "Row", ...members],
    lines: rows.map(({ key, state, failed }) => ({
      values: [
        key,
        ...members.map((member) => (isObject(state) && Object.hasOwn(state, member) ? state[member] : undefined)),
      ],
      head: () => [
        name
          ? h("a", { href: links.row(name, key), class: "mono" }, h("bdi", null, key))
          : h("bdi", { class: "mono" }, key),
        failed && h("span", { class: "mark" }, "stopped"),
      ],
    })),
  };
}
