// Lists the tables and columns available to SQL queries, by the rules in `cairn sql --help`.
import { ask, noneIfRefused, path } from "./api.js";
import { h } from "./dom.js";
import { membersOf } from "./projectionrows.js";
import { projectionsOf } from "./related.js";
import { mayReadAll, rowPrefix } from "./rights.js";

const looked = 200; // rows sampled to discover a projection's columns

const ofEvents =
  "position time stream category type version id data meta tags correlation_id causation_id compensates content_type erased by";

/** SQL keywords that are common as names and need quoting. */
const reserved =
  /^(add|all|case|check|default|from|group|in|index|limit|on|order|references|set|table|to|transaction|values|when|where)$/i;

/** @param {string} name */
const quoted = (name) => (/^[a-z_]\w*$/i.test(name) && !reserved.test(name) ? name : `"${name.replaceAll('"', '""')}"`);

/** The SQL table name of a projection. @param {string} projection */
export const tableOf = (projection) => quoted(projection.replace(/[-.]/g, "_"));

/** @param {import("./main.js").Identity} who @param {(name: string) => void} insert gets a name that is pressed @param {AbortSignal} signal */
export async function tableList(who, insert, signal) {
  const tables = await Promise.all(
    (await projectionsOf(who, signal)).map(async (name) => {
      const request = { query: { prefix: rowPrefix(who, name), limit: looked, consistency: "local" }, signal };
      const found = await ask(path`/v1/projections/${name}/rows`, request).catch(noneIfRefused);
      return { name: tableOf(name), columns: ["key", ...membersOf(found?.rows ?? []).slice(0, 100)].map(quoted) };
    }),
  );
  if (mayReadAll(who)) tables.push({ name: "events", columns: ofEvents.split(" ") });
  const button = (/** @type {string} */ name) =>
    h("button", { type: "button", class: "item mono", click: () => insert(name) }, name);
  return [
    h(
      "p",
      { class: "note" },
      `Press a name to put it into the query. The columns are those of the first ${looked} rows.`,
    ),
    h(
      "dl",
      { class: "schema" },
      tables.map(({ name, columns }) =>
        h("div", null, h("dt", null, button(name)), h("dd", null, columns.map(button))),
      ),
    ),
  ];
}
