// Looks up streams, rows, tags, types, groups, projections and events for the search box.

import { links, to } from "./address.js";
import { inAnyCase, tagPrefixes } from "./anycase.js";
import { ask, isID, noneIfRefused, path, send } from "./api.js";
import { mayAdminister } from "./rights.js";
import { number } from "./words.js";

/** @typedef {{ kind: string, name: string, address: string, all?: string }} Found all: the URL of all matches of this kind; an empty address is not a link */

const each = 5; // maximum number of suggestions per kind
const limit = each + 1; // the extra result only detects that there are more
const categories = 30; // number of categories (largest first) and of tag prefixes searched for an ID

/** Finds suggestions, and caches rarely changing names while the user types. */
export class Places {
  /** @type {Promise<{ projections: string[], groups: string[], types: string[], categories: string[], tags: string[], isAdmin: boolean, last: number }> | null} */
  #known = null;

  /** Clears the cached names. */
  forget() {
    this.#known = null;
  }

  /**
   * Returns the suggestions for a text, best match first.
   * @param {string} text
   * @param {AbortSignal} signal
   * @returns {Promise<Found[]>}
   */
  async find(text, signal) {
    this.#known ??= names();
    const known = await this.#known;
    const dashed = text.replace(/\s+/g, "-"); // "account 42" finds account-42
    const [numbered, byID, streams, tags, rows] = await Promise.all([
      /^\d+$/.test(text) ? withNumber(text, known.categories, signal) : [],

      isID.test(text) ? withID(text, signal) : [],
      startingWith(
        "stream",
        dashed,
        known.categories.map((name) => `${name}-`),
        signal,
      ),
      startingWith("tag", text, known.tags, signal),
      Promise.all(known.projections.map((name) => rowsOf(name, [...new Set([text, dashed])], signal))),
    ]);
    const isThere = streams.some(({ name }) => name === dashed);
    const deleted = known.isAdmin && !isThere ? await deletedStream(dashed, signal) : [];
    const has = (/** @type {string} */ name) => name.toLowerCase().includes(text.toLowerCase());
    /** @type {Found[]} */
    const found = [
      ...events(text, known.last),
      ...byID,
      ...streams
        .filter(({ name }) => !numbered.some((one) => one.name === name))
        .map(({ name, prefix }) => ({
          kind: "Stream",
          name,
          address: links.stream(name),
          all: to(["state"], { prefix }),
        })),
      ...deleted,
      ...known.types.filter(has).map((type) => ({ kind: "Type", name: type, address: to(["log"], { type }) })),
      ...known.groups.filter(has).map((name) => ({ kind: "Group", name, address: links.group(name) })),
      ...known.projections.filter(has).map((name) => ({ kind: "Projection", name, address: links.projection(name) })),
      ...rows.flatMap((some, i) =>
        some.map(({ key }) => {
          const projection = known.projections[i] ?? "";
          const isProcess = known.groups.includes(projection); // a process's projection has the same name as its group
          return {
            kind: isProcess ? `Workflow ${projection}` : `Row of ${projection}`,
            name: key,
            address: isProcess ? links.stream(key) : links.row(projection, key),
            all: to(
              ["projection", projection],
              key.startsWith(text) ? { prefix: text } : key.startsWith(dashed) ? { prefix: dashed } : { search: text },
            ),
          };
        }),
      ),
      ...tags.map(({ name }) => ({ kind: "Tag", name, address: to(["log"], { tag: name }) })),
      ...(/^(deleted|erased|retried|dropped|refused|rejected|actions?)$/i.test(text)
        ? [{ kind: "Actions", name: "Audit trail", address: to(["actions"]) }]
        : []),
    ];
    const isExact = (/** @type {Found} */ { name }) =>
      [text, dashed].some((one) => one.toLowerCase() === name.toLowerCase());
    /** @type {Map<string, number>} */
    const many = new Map();
    return [...numbered, ...found.filter(isExact), ...found.filter((one) => !isExact(one))].flatMap((one) => {
      const n = (many.get(one.kind) ?? 0) + 1;
      many.set(one.kind, n);
      if (n !== limit) return n < limit ? [one] : [];
      return [
        {
          kind: one.kind,
          name: one.all ? "There are more: show all" : "There are more: type more of the name",
          address: one.all ?? "",
        },
      ];
    });
  }
}

/**
 * Finds streams with a numeric ID, such as customer-1207. Streams with a matching tag come first, because other events
 * refer to them.
 * @param {string} text
 * @param {string[]} categories
 * @param {AbortSignal} signal
 * @returns {Promise<Found[]>}
 */
async function withNumber(text, categories, signal) {
  const found = await Promise.all(
    categories.map(async (category) => {
      const [name, tag] = [`${category}-${text}`, `${category}:${text}`];
      const [first] = await list("/v1/streams", { prefix: name, limit: 1 }, signal);
      if (first?.stream !== name) return [];
      const [tagged] = await list("/v1/names", { kind: "tag", prefix: tag, limit: 1 }, signal);
      return [{ name, events: tagged?.name === tag ? Number(tagged.events) : 0 }];
    }),
  );
  return found
    .flat()
    .sort((a, b) => b.events - a.events)
    .map(({ name }) => ({ kind: "Stream", name, address: links.stream(name) }));
}

/** Finds a deleted stream by its exact name. @param {string} name @param {AbortSignal} signal @returns {Promise<Found[]>} */
async function deletedStream(name, signal) {
  if (!/.-./.test(name)) return []; // skip the costly search unless the text looks like a stream name
  const events = await list("/v1/events", { category: "$deletions", text: name, order: "desc", limit: 20 }, signal);
  const isThere = events.some(({ data }) =>
    data?.streams?.some((/** @type {{ stream: string }} */ one) => one.stream === name),
  );
  return isThere ? [{ kind: "Deleted stream", name, address: links.stream(name) }] : [];
}

/** Finds rows whose keys start with one of the texts. @param {string} name @param {string[]} texts @param {AbortSignal} signal */
async function rowsOf(name, texts, signal) {
  const all = texts.map((prefix) => list(path`/v1/projections/${name}/rows`, { prefix, limit }, signal));
  const found = (await Promise.all(all)).flat();
  return found.length > 0 ? found : rowsInAnyCase(name, texts[0] ?? "", signal);
}

/**
 * Finds rows by case-insensitive prefix. The node has to scan every key with the same first letter.
 * @param {string} name
 * @param {string} text
 * @param {AbortSignal} signal
 */
async function rowsInAnyCase(name, text, signal) {
  if (text.length < 3 || text.length > 200 || text.toLowerCase() === text.toUpperCase()) return [];
  const [first = ""] = text;
  const where = `key.matches(${JSON.stringify(`(?i)^${text.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&")}`)})`;
  const found = [];
  for (const prefix of new Set([first.toUpperCase(), first.toLowerCase()])) {
    if (found.length > 0) break;
    const query = { prefix, where, limit, consistency: "local" }; // the node searches for up to a second
    const page = await ask(path`/v1/projections/${name}/rows`, { query, signal }).catch(noneIfRefused);
    found.push(...(page?.rows ?? []));
  }
  return found;
}

/**
 * Finds streams or tags that start with a text, in any letter case. If there are none, it finds those whose ID starts
 * with it: "ab12" finds parcel-AB1234.
 * @param {"stream" | "tag"} kind
 * @param {string} text
 * @param {string[]} prefixes the parts of names that precede an ID
 * @param {AbortSignal} signal
 * @returns {Promise<{ name: string, prefix: string }[]>} prefix: the name up to the end of the match
 */
async function startingWith(kind, text, prefixes, signal) {
  const after = async (/** @type {string} */ fixed) =>
    (await inAnyCase(kind, text, signal, fixed)).map((name) => ({
      name,
      prefix: name.slice(0, fixed.length + text.length),
    }));
  const found = await after("");
  found.sort((a, b) => Number(b.prefix === text) - Number(a.prefix === text)); // the typed spelling comes first
  return found.length > 0 || text.length < 3 ? found : (await Promise.all(prefixes.map(after))).flat();
}

/** Finds an event by its server-generated ID. @param {string} id @param {AbortSignal} signal @returns {Promise<Found[]>} */
async function withID(id, signal) {
  try {
    const { position, type } = await ask(path`/v1/events/${id}`, {
      query: { preview: 1, consistency: "local" },
      signal,
    });
    return [{ kind: "Event", name: type, address: links.event(position) }];
  } catch (error) {
    if (signal.aborted) throw error;
    return []; // a client-supplied ID is found by the text search instead
  }
}

/**
 * Interprets a number as an event position, if the log is long enough.
 * @param {string} text
 * @param {number} last position of the log
 * @returns {Found[]}
 */
function events(text, last) {
  if (!/^#?[\d,]+$/.test(text)) return [];
  const position = Number(text.replace(/[#,]/g, ""));
  if (position > last && !text.startsWith("#")) return []; // it may be a barcode
  return [{ kind: "Event", name: number(position), address: links.event(position) }];
}

/**
 * Fetches a list, or returns an empty one if the request fails, for example for lack of permission.
 * @param {string} path
 * @param {Record<string, any>} query
 * @param {AbortSignal} [signal]
 * @returns {Promise<any[]>}
 */
async function list(path, query, signal) {
  try {
    const found = await ask(path, { query: { ...query, consistency: "local" }, signal });
    return /** @type {any[]} */ (Object.values(found).find(Array.isArray) ?? []);
  } catch (error) {
    if (signal?.aborted) throw error;
    return []; // the other lookups may still succeed
  }
}

async function names() {
  const [who, newest, projections, groups, types, largest, tags] = await Promise.all([
    ask("/v1/whoami"),
    send("/v1/events", { query: { order: "desc", limit: 1, preview: 1, consistency: "local" } }).catch(noneIfRefused),
    list("/v1/projections", {}),
    list("/v1/groups", { limit: 1000 }),
    list("/v1/names", { kind: "type", order: "events", limit: 1000 }),
    list("/v1/names", { kind: "category", order: "events", limit: categories }),
    tagPrefixes(categories),
  ]);
  const of = (/** @type {any[]} */ all) => all.map(({ name }) => String(name)).filter((name) => !name.startsWith("$"));
  /**
   * Falls back to the names in the token's permissions, because a restricted token may not list resources.
   * @param {any[]} all
   * @param {string[]} [own]
   */
  const or = (all, own = []) => (all.length > 0 ? of(all) : own.filter((name) => name !== "*"));
  return {
    projections: or(projections, who.projections),
    groups: or(groups, who.work),
    types: of(types),
    categories: of(largest),
    tags,
    isAdmin: mayAdminister(who),
    last: Number(newest?.headers.get("Cairn-Position") ?? 999_999_999), // a restricted token cannot read the last position
  };
}
