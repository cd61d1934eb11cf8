// Shows the load that each token and projection puts on the cluster.

import { ask } from "./api.js";
import { badge } from "./badge.js";
import { h, show } from "./dom.js";
import { every } from "./live.js";
import { list, number, size } from "./words.js";

/**
 * @typedef {Record<"requests" | "appended" | "read" | "received" | "sent" | "limited" | "refused", number>} Used
 * @typedef {{ name: string, rate?: number, paused?: boolean, subscriptions: number, per_second: Used }} TokenUsage
 * @typedef {{ name: string, per_second: { folding: number, guards: number } }} ProjectionUsage
 * @typedef {import("./dom.js").Child} Child
 */

/** The maximum number of tokens, and of projections, shown. The busiest come first. */
const most = 20;

/** Returns an element that shows the usage of the last two seconds and refreshes itself. @param {AbortSignal} signal */
export function usage(signal) {
  const root = h("div", { class: "usage" });
  every(1000, signal, async () => {
    try {
      /** @type {{ tokens: TokenUsage[], projections: ProjectionUsage[], missing?: string[] }} */
      const { tokens, projections, missing } = await ask("/v1/usage", { signal });
      show(
        root,
        missing && h("p", { class: "careful" }, `These figures exclude ${list(missing)}.`),
        figures(
          "Usage per second by token",
          ["Token", "Requests", "Appended", "Read", "In", "Out", "Limited", "Rejected", "Subscriptions", "Limit"],
          tokens.map(tokenRow),
        ),
        figures(
          "Share of node time by projection",
          ["Projection", "Guards", "Folding"],
          projections.map(({ name, per_second }) => [name, share(per_second.guards), share(per_second.folding)]),
        ),
      );
    } catch (error) {
      show(root); // stale figures would be mistaken for current ones
      throw error;
    }
  });
  return root;
}

/** @param {number} n */
const whole = (n) => (n > 0 ? number(Math.ceil(n)) : "–");

/** @param {number} n */
const bytes = (n) => (n > 0 ? size(Math.ceil(n)) : "–");

/** @param {number} part */
const share = (part) => `${(100 * part).toFixed(1)} %`;

/** @param {TokenUsage} token @returns {Child[]} */
function tokenRow({ name, rate = 0, paused, subscriptions, per_second: used }) {
  const counts = [used.requests, used.appended, used.read].map(whole);
  const rest = [used.limited, used.refused, subscriptions].map(whole);
  const limit = paused ? badge("paused", "bad") : whole(rate);
  return [name, ...counts, bytes(used.received), bytes(used.sent), ...rest, limit];
}

/** A table whose rows begin with a name. @param {string} caption @param {string[]} titles @param {Child[][]} rows */
function figures(caption, titles, rows) {
  if (rows.length === 0) return null;
  const head = titles.map((title) => h("th", { scope: "col" }, title));
  const body = rows.slice(0, most).map(([name, ...cells]) =>
    h(
      "tr",
      null,
      h("th", { scope: "row" }, h("bdi", null, name)),
      cells.map((cell) => h("td", null, cell)),
    ),
  );
  const more = rows.length > most ? `: the busiest ${most} of ${number(rows.length)}` : "";
  return h(
    "table",
    null,
    h("caption", null, caption + more),
    h("thead", null, h("tr", null, head)),
    h("tbody", null, body),
  );
}
