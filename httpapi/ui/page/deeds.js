// Builds audit trail entries (deeds) from system streams and from the nodes' lists of rejected appends.
import { links } from "./address.js";
import { ask, Problem, path, send } from "./api.js";
import { h } from "./dom.js";
import { parse } from "./json.js";
import { long } from "./longtext.js";
import { toldTag } from "./related.js";
import { count, list, number } from "./words.js";

/**
 * @typedef {import("./dom.js").Child} Child
 * @typedef {import("./feed.js").Event} Event
 * @typedef {{ key: string, time: string, kind: string, who: string, what: () => Child,
 *   outcome: (signal: AbortSignal) => Promise<{ text: Child, isOpen?: boolean }> }} Deed isOpen: the outcome may still change
 * @typedef {{ name: string, positions: Set<number> }} About a stream, and its events
 * @typedef {{ time: string, code: string, by?: string, streams: string[], types: string[], events: number,
 *   projection?: string, message?: string, node?: string }} Refusal
 */

export const kinds = [
  "Deletions",
  "Erasures",
  "Retries",
  "Drops",
  "Workflows",
  "Definitions",
  "Rejected appends",
  "Operations",
];

const local = { consistency: "local" };
const looked = 200; // maximum number of events per retry whose outcome is fetched

/**
 * Returns the newest events between two positions that may record an action. The result is complete from position
 * `from`, which is 0 if the whole range was read. `until` is the last position of the node's log.
 * @param {{ after: number, before: number }} span 0 = no limit
 * @param {About | null} about
 * @param {AbortSignal} signal
 */
export async function ownEvents({ after, before }, about, signal) {
  const decided = [
    { category: "$group", text: "redo" },
    { category: "$group", text: "drop" },
    { category: "$erasures" },
  ];
  const begin = Math.max(after, Math.min(...(about?.positions ?? [0]))); // no action on an event can precede that event
  const filters = about
    ? [
        { category: "$deletions", text: about.name.length > 1 ? about.name : null },
        ...(about.positions.size > 0 ? decided.map((one) => ({ ...one, after: begin })) : []),
      ]
    : [
        ...decided,
        { tag: toldTag },
        ...["$deletions", "$projections", "$groups", "$types", "$access", "$members", "$log"].map((category) => ({
          category,
        })),
      ];
  const pages = await Promise.all(
    filters.map(async (filter) => {
      const query = { after, before: before || null, ...filter, order: "desc", limit: 100, ...local };
      const { headers, text } = await send("/v1/events", { query, signal });
      const { events, next } = parse(text);
      const from = next ? Number(new URL(next, location.href).searchParams.get("before")) : 0;
      return { events: /** @type {Event[]} */ (events), from, until: Number(headers.get("Cairn-Position")) };
    }),
  );
  return {
    events: await withAuthors(
      pages.flatMap((page) => page.events),
      signal,
    ),
    from: Math.max(...pages.map((page) => page.from)),
    until: Math.min(...pages.map((page) => page.until)),
  };
}

/**
 * Attributes the activation of each release to the token that staged it. The leader appends the activation, which consists
 * of the release's schemas followed by release-live.
 * @param {Event[]} events
 * @param {AbortSignal} signal
 */
async function withAuthors(events, signal) {
  const byPosition = new Map(events.map((event) => [event.position, event]));
  const activations = events.filter(({ stream, type }) => stream === "$types" && type === "release-live");
  for (const live of activations) {
    const { release } = live.data;
    const { by } = byPosition.get(release) ?? (await ask(path`/v1/events/${release}`, { query: local, signal }));
    for (let event = live; by;) {
      event.by ??= by;
      const previous = byPosition.get(event.position - 1);
      if (previous?.type !== "schema-registered" || previous.time !== live.time) break;
      event = previous;
    }
  }
  return events;
}

/** @param {string} href @param {string} name */
const link = (href, name) => h("a", { href, class: "mono whole" }, h("bdi", null, name));
/** @param {string[]} names */
const streamLinks = (names) => [
  names.slice(0, 5).map((name, i) => [i > 0 && ", ", link(links.stream(name), name)]),
  names.length > 5 && ` and ${number(names.length - 5)} more`,
];
/** @param {Child} text */
const final = (text) => async () => ({ text });

/** Returns the actions that an event records. @param {Event} event @param {About | null} about @returns {Deed[]} */
export function deedsIn(event, about) {
  const { data, type, position, time } = event;
  if (event.tags?.includes(toldTag)) return command(event);
  if (!data) return [];
  const who = [data.by, event.by && `token ${event.by}`].filter(Boolean).join(" with ");
  const found =
    type === "settled"
      ? ["redo", "drop"].map((result) => decision(event, result, about))
      : [
          type === "streams-deleted"
            ? deletion(data, about)
            : type === "payloads-erased"
              ? erasure(data, about)
              : !about && setting(event),
        ];
  return found.flatMap((one, i) => (one ? [{ key: `${position} ${i}`, time, who, ...one }] : []));
}

/** @type {Record<string, string>} */
const commands = { cancel: "cancelled", end: "terminated", wake: "woken", retry: "retried", rerun: "rerun" };

/** Describes an operator's command to a process, and the node's response. @param {Event} event @returns {Deed[]} */
function command({ data, meta, stream, position, time, by }) {
  const { to, process, done } = meta?.told ?? {};
  if (!commands[to]) return []; // the event was erased
  const group = stream.split("-", 1)[0] ?? stream;
  const reason = to === "cancel" ? data?.cancel : to === "end" && data?.failure;
  const what = () => [
    h("a", { href: links.event(position) }, h("bdi", null, process)),
    ` of ${group} ${commands[to]}`,
    reason && [": ", h("bdi", null, reason)],
  ];
  return [{ key: `${position}`, time, kind: "Workflows", who: by ? `token ${by}` : "", what, outcome: final(done) }];
}

/** @param {{ expired?: string, streams: { stream: string, through: number, whole?: boolean, positions: string }[] }} data @param {About | null} about */
function deletion({ expired, streams }, about) {
  const some = streams.filter(({ stream }) => stream !== "$timers" && (!about || stream === about.name));
  const [first] = some;
  if (!first || (expired && !about)) return null; // expiry is not an operator action
  // Positions are varints, and only the last byte of each is below 128.
  const events = some.reduce((n, one) => n + [...atob(one.positions)].filter((byte) => byte < "\x80").length, 0);
  const part = some.length === 1 && !first.whole ? ` up to version ${number(first.through)}` : "";
  return {
    kind: "Deletions",
    what: () => [
      streamLinks(some.map(({ stream }) => stream)),
      ` deleted${part}`,
      expired && `, because streams of ${expired} expire`,
    ],
    outcome: final(`${count(events, "event")} permanently deleted`),
  };
}

/** @param {{ erasure: string, reason: string, positions: number[], stream?: string, streams?: string[], tag?: string, tags?: string[], stream_prefix?: string }} data @param {About | null} about */
function erasure(
  { erasure: id, reason, positions, stream, streams = [], tag, tags = [], stream_prefix: prefix },
  about,
) {
  const some = positions.filter((position) => !about || about.positions.has(position));
  if (some.length === 0) return null;
  const [names, marks] = about ? [[], []] : [stream ? [stream, ...streams] : streams, tag ? [tag, ...tags] : tags];
  return {
    kind: "Erasures",
    what: () => [
      "Data of ",
      h("a", { href: links.event(some[0] ?? 0) }, count(some.length, "event")),
      names.length > 0 && [" of ", streamLinks(names)],
      marks.length > 0 && ` with tag ${list(marks)}`,
      prefix && ` of streams that begin with ${prefix}`,
      " erased: ",
      long(reason, 200),
    ],
    /** @param {AbortSignal} signal */
    outcome: async (signal) => {
      const { gone } = await ask(path`/v1/erasures/${id}`, { query: { nodes: "all" }, signal });
      return { text: `${gone ? "" : "hidden, and not yet "}removed from all cluster files`, isOpen: !gone };
    },
  };
}

/** Describes a retry or drop of parked events. @param {Event} event @param {string} result @param {About | null} about */
function decision({ stream, data }, result, about) {
  const group = stream.slice("$group-".length);
  /** @type {number[]} */
  const positions = data.results
    .filter(
      (/** @type {{ result: string, position: number }} */ one) =>
        one.result === result && (!about || about.positions.has(one.position)),
    )
    .map((/** @type {{ position: number }} */ one) => one.position);
  if (positions.length === 0) return null;
  /** @type {Map<number, string>} */
  const states = new Map();
  const isSettled = (/** @type {string | undefined} */ state) =>
    ["done", "dropped", "deleted", "no longer in the group"].includes(state ?? "");
  return {
    kind: result === "redo" ? "Retries" : "Drops",
    what: () => [
      h("a", { href: links.event(positions[0] ?? 0) }, count(positions.length, "event")),
      " of ",
      link(links.group(group), group),
      result === "redo" ? " retried" : " dropped",
    ],
    /** @param {AbortSignal} signal */
    outcome: async (signal) => {
      const some = positions.slice(0, looked);
      for (const position of some)
        if (!isSettled(states.get(position))) states.set(position, await stateIn(group, position, signal));
      const all = [...states.values()];
      const tally = [...new Set(all)].map((state) => {
        const n = all.filter((one) => one === state).length;
        return n < all.length ? `${number(n)} ${state}` : n > 1 ? `all ${state}` : state;
      });
      return {
        text: `${some.length < positions.length ? `of the first ${looked}: ` : ""}${tally.join(", ")}`,
        isOpen: !all.every(isSettled),
      };
    },
  };
}

/**
 * Returns the delivery state of an event in a consumer group.
 * @param {string} group
 * @param {number} position
 * @param {AbortSignal} signal
 * @returns {Promise<string>}
 */
async function stateIn(group, position, signal) {
  try {
    const { groups, more } = await ask(path`/v1/events/${position}/groups`, { query: local, signal });
    const state = groups.find((/** @type {{ group: string }} */ one) => one.group === group)?.state;
    if (!state) return more ? "unknown" : "no longer in the group";
    return (
      { parked: "parked again", "under-way": "in flight", delayed: "failed again", waits: "waiting" }[
        /** @type {"parked"} */ (state)
      ] ?? state
    );
  } catch (error) {
    if (error instanceof Problem && error.status === 404) return "deleted";
    throw error;
  }
}

/** Describes a change to a definition or to the cluster's configuration. @param {Event} event */
function setting({ type, data, position }) {
  const group = () => ["Group ", link(links.group(data.name), data.name)];
  const projection = () => ["Projection ", link(links.projection(data.name), data.name)];
  /** @param {string} kind @param {() => Child} what @param {Deed["outcome"]} [outcome] */
  const deed = (kind, what, outcome = final(h("a", { href: links.event(position) }, "done"))) => ({
    kind,
    what,
    outcome,
  });
  switch (type) {
    case "projection-defined": // nodes set replaces when they redefine a projection after an erasure
      return (
        !data.replaces &&
        deed(
          "Definitions",
          () => [projection(), " defined"],
          (signal) => standing(data.name, position, signal),
        )
      );
    case "projection-deleted":
      return deed("Definitions", () => `Projection ${data.name} deleted`);
    case "group-defined":
      return deed("Definitions", () => [group(), " defined"]);
    case "group-deleted":
      return deed("Definitions", () => `Group ${data.name} deleted`);
    case "schema-registered":
      return deed("Definitions", () => `Schema ${data.number} of ${data.type} registered`);
    case "release-live":
      return deed("Definitions", () => `Release ${data.release} took effect`);
    case "release-abandoned":
      return deed("Definitions", () => `Release ${data.release} abandoned: ${data.reason}`);
    case "group-paused":
      return deed("Operations", () => [group(), data.paused ? " paused" : " resumed"]);
    case "group-moved":
      return deed("Operations", () => [group(), ` moved to after position ${number(data.after)}`]);
    case "token-created":
      return deed("Operations", () => `Token ${data.name} created`);
    case "token-limited":
      return deed("Operations", () => [h("a", { href: links.event(data.number) }, "A token"), "'s limit changed"]);
    case "provider-set":
      return deed("Operations", () => `Provider ${data.name} set`);
    case "provider-removed":
      return deed("Operations", () => `Provider ${data.name} removed`);
    case "user-added":
      return deed("Operations", () => `User ${data.name} added`);
    case "token-revoked":
      return deed("Operations", () => [h("a", { href: links.event(data.number) }, "A token"), " revoked"]);
    case "member-removed":
      return deed("Operations", () => `Node ${data.node_id} removed`);
    case "cluster-size":
      return deed("Operations", () => `Cluster size set to ${data.size}`);
    case "backup-made":
      return deed("Operations", () => "Backup completed");
    case "log-restored":
      return deed("Operations", () => (data.recovered ? "Log recovered" : "Log restored"));
    case "work-resumed":
      return deed("Operations", () => "Groups and timers resumed");
    default:
      return null;
  }
}

/**
 * Returns the current status of the projection definition stored at a position.
 * @param {string} name
 * @param {number} position
 * @param {AbortSignal} signal
 */
async function standing(name, position, signal) {
  try {
    /** @type {import("./projection.js").Status} */
    const now = await ask(path`/v1/projections/${name}`, { query: local, signal });
    const own = [now, now.next].find((one) => one?.generation === position);
    if (!own) return { text: "since rebuilt or replaced" };
    if (own.blocked) return { text: `can't go live: ${own.blocked.reason}`, isOpen: true };
    const isBuilt = own === now && now.state !== "building";
    return { text: isBuilt ? "active" : "building", isOpen: !isBuilt };
  } catch (error) {
    if (error instanceof Problem && error.status === 404) return { text: "since deleted" };
    throw error;
  }
}

/** Explanations, by error code, for rejections that carry no message. @type {Record<string, string>} */
const words = {
  "id-reused": "another event with the same id was appended before",
  "outcome-unknown": "the outcome is unknown: it may have been appended",
  "disk-full": "too few nodes have free disk space",
  "no-leader": "there was no leader",
  overloaded: "the node was overloaded",
};

/** @param {Refusal} refusal @returns {Deed} */
export function refused(refusal) {
  const { time, code, by, streams, types, events, projection, message } = refusal;
  return {
    key: JSON.stringify(refusal),
    time,
    kind: "Rejected appends",
    who: by ? `token ${by}` : "",
    what: () => [
      h("b", null, types.join(", ") || count(events, "event")),
      " to ",
      streamLinks(streams),
      code === "outcome-unknown" ? " not confirmed" : " rejected",
    ],
    outcome: final([
      message ?? words[code] ?? code.replaceAll("-", " "),
      projection && [", from projection ", link(links.projection(projection), projection)],
    ]),
  };
}
