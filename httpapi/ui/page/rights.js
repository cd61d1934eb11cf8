// Checks a token's permissions, so that views start with data that it may read.

import { links, to } from "./address.js";

/** @typedef {import("./main.js").Identity} Identity */

/** @param {Identity} who */
export const mayReadAll = (who) => !who.required || who.admin === true || (who.read ?? []).includes("*");

/** @param {Identity} who */
export const mayAdminister = (who) => !who.required || who.admin === true;

/** @param {Identity} who */
export const mayAppend = (who) => mayAdminister(who) || (who.append ?? []).length > 0;

/** Whether a token may define any projections, groups or processes. @param {Identity} who */
export const mayDefineSome = (who) => mayAdminister(who) || (who.define ?? []).length > 0;

/**
 * Whether a token may define this name. The server also checks which data the definition accesses.
 * @param {Identity} who @param {string} name
 */
export const mayDefine = (who, name) =>
  mayAdminister(who) ||
  (who.define ?? []).some((pattern) =>
    pattern.endsWith("*") ? name.startsWith(pattern.slice(0, -1)) || pattern === `${name}-*` : pattern === name,
  );

/** @param {Identity} who */
export const maySeeAllGroups = (who) => mayReadAll(who) || who.work?.includes("*") === true;

/** @param {Identity} who */
export const mayListGroups = (who) => maySeeAllGroups(who) || mayDefineSome(who);

/** @param {Identity} who */
export const mayListProjections = (who) =>
  mayReadAll(who) || (who.projections ?? []).some((one) => one === "*" || one.includes(":")) || mayDefineSome(who);

/**
 * Returns the key prefix to which a permission such as tasks:acme.* limits a token, or "". Of several, it returns the shortest.
 * @param {Identity} who @param {string} projection
 */
export function rowPrefix(who, projection) {
  if (mayReadAll(who)) return "";
  const prefixes = (who.projections ?? []).flatMap((permission) => {
    const [name, ...keys] = permission.split(":");
    return name === projection || name === "*" ? [keys.join(":").replace(/\*$/, "")] : [];
  });
  return prefixes.sort((a, b) => a.length - b.length)[0] ?? "";
}

/** Whether a token may see the parked events of a group. @param {Identity} who @param {string} group */
export const mayWorkFor = (who, group) =>
  mayDefine(who, group) || (who.work ?? []).some((name) => name === "*" || name === group);

/** @param {Identity} who */
const patterns = (who) => (who.read ?? []).filter((pattern) => !pattern.startsWith("$"));

/**
 * The categories and prefixes that a restricted token may read, each with its filter.
 * @param {Identity} who
 * @returns {{ name: string, filter: Record<string, string> }[]}
 */
export const parts = (who) =>
  patterns(who)
    .filter((pattern) => pattern.endsWith("*"))
    .map((name) => {
      const prefix = name.slice(0, -1);
      const isCategory = prefix.indexOf("-") === prefix.length - 1;
      return { name, filter: isCategory ? { category: prefix.slice(0, -1) } : { stream_prefix: prefix } };
    });

/**
 * Links to the streams that a restricted token may read. Categories and prefixes precede single streams.
 * @param {Identity} who
 * @returns {{ name: string, address: string }[]}
 */
export const readable = (who) => [
  ...parts(who).map(({ name, filter }) => ({ name, address: to(["log"], filter) })),
  ...patterns(who)
    .filter((pattern) => !pattern.endsWith("*"))
    .map((name) => ({ name, address: links.stream(name) })),
];
