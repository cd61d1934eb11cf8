// Case-insensitive prefix search for names. Nodes only list names by their exact prefix.

import { ask, noneIfRefused } from "./api.js";

const page = 50;

/**
 * Lists names in order, or returns null if the node rejects the request, for example for lack of permission.
 * @param {string} kind stream, category, type or tag
 * @param {{ prefix?: string, after?: string }} range
 * @param {AbortSignal} [signal]
 * @returns {Promise<{ names: string[], more: boolean, after: string } | null>}
 */
async function listed(kind, range, signal) {
  const isStream = kind === "stream";
  const query = { ...range, kind: isStream ? null : kind, limit: page, consistency: "local" };
  const found = await ask(isStream ? "/v1/streams" : "/v1/names", { query, signal }).catch(noneIfRefused);
  if (!found) return null;
  const names = (found.streams ?? found.names).map((/** @type {any} */ one) => one.stream ?? one.name);
  const after = new URLSearchParams(found.next?.split("?")[1]).get("after") ?? "";
  return { names, more: found.next !== undefined, after };
}

/**
 * Finds names that start with `fixed`, followed by `text` in any letter case. While a prefix has more than a page of
 * names, the search extends it by both cases of the next letter, so its cost does not grow with the number of names.
 * @param {string} kind stream, category, type or tag
 * @param {string} text
 * @param {AbortSignal} signal
 * @param {string} [fixed]
 * @returns {Promise<string[]>} at most a page for each spelling
 */
export async function inAnyCase(kind, text, signal, fixed = "") {
  let found = await listed(kind, { prefix: fixed }, signal);
  if (!found) {
    // The token may allow the full prefix, as typed or in lower case.
    const whole = text === "" ? [] : [...new Set([text, text.toLowerCase()])];
    return (await Promise.all(whole.map((one) => inAnyCase(kind, "", signal, fixed + one)))).flat();
  }
  // Deleted streams can leave pages empty.
  while (text === "" && found.more && found.names.length === 0) {
    found = await listed(kind, { prefix: fixed, after: found.after }, signal);
    if (!found) return [];
  }
  if (!found.more || text === "")
    return found.names.filter((name) => name.slice(fixed.length).toLowerCase().startsWith(text.toLowerCase()));
  const [next = ""] = /^\P{Cased}*\p{Cased}?/u.exec(text) ?? [];
  const spellings = [...new Set([next, next.toLowerCase(), next.toUpperCase()])];
  const rest = text.slice(next.length);
  return (await Promise.all(spellings.map((one) => inAnyCase(kind, rest, signal, fixed + one)))).flat();
}

/**
 * Returns the prefixes of tags, such as "customer:", in alphabetical order.
 * @param {number} most limits both the result and the number of requests
 */
export async function tagPrefixes(most) {
  const prefixOf = (/** @type {string} */ tag) => tag.slice(0, tag.indexOf(":") + 1);
  /** @type {Set<string>} */
  const prefixes = new Set();
  for (let [after, requests] = ["", 0]; requests < most; requests++) {
    const found = await listed("tag", { after });
    for (const tag of found?.names ?? []) prefixes.add(prefixOf(tag));
    const last = found?.more && found.names.at(-1);
    if (!last) break;
    after = last.replace(/:.*/s, ";"); // ";" sorts directly after ":", so this skips the prefix's other tags
  }
  return [...prefixes].filter(Boolean).slice(0, most);
}
