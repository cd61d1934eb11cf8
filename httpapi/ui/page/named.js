// Turns values that name a stream, such as customer-2042, into links.
import { links } from "./address.js";
import { ask, noneIfRefused } from "./api.js";
import { h } from "./dom.js";
import { mayReadAll, parts } from "./rights.js";

/** The categories that the token may read. @type {Set<string | undefined>} */
let categories = new Set();

/** @param {string} stream */
export const categoryOf = (stream) => stream.split("-", 1)[0] ?? stream;

/**
 * Loads the readable categories. Views call it before rendering values.
 * @param {import("./main.js").Identity} who @param {AbortSignal} signal
 */
export async function learnCategories(who, signal) {
  categories = new Set(parts(who).map(({ filter }) => filter["category"]));
  if (!mayReadAll(who)) return;
  const query = { kind: "category", order: "events", limit: 1000, consistency: "local" };
  const found = await ask("/v1/names", { query, signal }).catch(noneIfRefused);
  categories = new Set(found?.names.map((/** @type {{ name: string }} */ { name }) => name));
}

/** A link, if a value looks like the name of a stream of a category that exists. @param {any} value */
export const streamLink = (value) =>
  typeof value === "string" &&
  /^[^\s-]+-\S{1,200}$/.test(value) &&
  categories.has(categoryOf(value)) &&
  h("a", { href: links.stream(value), class: "mono" }, h("bdi", null, value));
