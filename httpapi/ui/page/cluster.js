// The Cluster view: node status and fault tolerance.

import { ask, Problem, wholeList } from "./api.js";
import { badge, warnings } from "./badge.js";
import { h, show } from "./dom.js";
import { afterwards, complaint } from "./later.js";
import { every } from "./live.js";
import { reach } from "./reach.js";

import { renew } from "./renew.js";
import { risk } from "./risk.js";
import { usage } from "./usage.js";
import { at, distance, lasting, list, number, size } from "./words.js";

/** @typedef {import("./risk.js").Cluster} Cluster @typedef {import("./risk.js").Member} Member */

/** @type {import("./main.js").View} */
export function cluster({ root, signal, who, title }) {
  title("Cluster");
  const words = h("div", { class: "risk loading" });
  const nodes = h("ul", { class: "nodes" });
  const saved = h("div");
  const rest = h("div", { class: "note" });

  const warned = who.admin && afterwards(tokenWarnings(signal));
  show(root, h("section", { class: "now" }, words, saved, nodes, warned, usage(signal), rest));
  reach.addEventListener("change", lost, { signal });
  lost();

  /** @param {ReturnType<typeof risk>} found */
  function tell({ level, short, next }) {
    renew(
      words,
      [{ level, short, next }],
      () => "risk",
      () =>
        h(
          "div",
          { class: level },
          h("h1", null, `${short}.`),
          next.map((text) => h("p", null, text)),
        ),
    );
  }

  function lost() {
    nodes.classList.toggle("old", reach.lostAt > 0);
    if (reach.lostAt === 0) return;
    const next = [
      "This page gets the status of all other nodes from that node.",
      `The status below is from before ${at(reach.lostAt)}.`,
    ];
    tell({ level: "bad", short: `${reach.node || "The node"} is not responding`, next });
  }

  every(2000, signal, async () => {
    try {
      /** @type {Cluster} */
      const found = await ask("/v1/cluster", { signal });
      if (reach.lostAt > 0) return;
      tell(risk(found));
      renew(nodes, found.members, (member) => `${member.id} ${member.server}`, nodeItem);
      renew(
        saved,
        [{ archive: found.archive, backup: found.backup }],
        () => "backup",
        () => backedUp(found),
      );
      renew(
        rest,
        notes(found),
        (text) => text,
        (text) => h("p", null, text),
      );
    } catch (error) {
      if (error instanceof Problem) show(words, complaint(error));
      throw error;
    }
  });
}

/** Renders the node's warnings about tokens. @param {AbortSignal} signal */
async function tokenWarnings(signal) {
  /** @type {{ name: string, warnings?: string[] }[]} */
  const tokens = await wholeList("tokens", (paging) =>
    ask("/v1/tokens", { query: { ...paging, consistency: "local" }, signal }),
  );
  return warnings(tokens.flatMap((token) => (token.warnings ?? []).map((text) => `Token ${token.name}: ${text}`)));
}

/** @param {Member} member */
function nodeItem(member) {
  const { id, role, alive, applied, lag = 0, version, disk, clock_off, error, archive_error } = member;
  const http = member.standby_http ?? member.http;
  const fault = member.repair ? "damaged" : "unreachable";
  const called = member.standby && role === "non-voter" ? "standby" : role;
  /** @type {[string, import("./dom.js").Child, (boolean | undefined)?][]} */
  const facts = [
    ["Applied", lag > 0 ? `${number(applied)}, ${number(lag)} behind` : number(applied), lag > 1000],
    [
      "Free disk",
      disk && `${size(disk.free)}${disk.state === "ok" ? "" : `, ${disk.cause ?? disk.state}`}`,
      disk && disk.state !== "ok",
    ],
    ["Error", error, true],
    ["Zone", member.zone],
    ["Version", version],
    ["Clock", clock_off && `${lasting(clock_off * 1000)} ${clock_off > 0 ? "ahead" : "behind"}`, true],
    ["Archive", archive_error && `can't be written: ${archive_error}`, true],
    ["Address", http.startsWith("http") ? h("a", { href: `${http}/ui/#/cluster` }, http) : http],
  ];
  return h(
    "li",
    { class: alive ? role : "bad" },
    h("h2", null, h("bdi", null, id)),
    h(
      "p",
      { class: "role" },
      alive ? badge(called, role === "leader" ? "good" : "plain") : badge(`${called}, ${fault}`, "bad"),
    ),
    h(
      "dl",
      { class: "facts" },
      facts
        .filter(([, value]) => value)
        .map(([name, value, isOdd]) =>
          h("div", null, h("dt", null, name), h("dd", { class: isOdd && "careful" }, value)),
        ),
    ),
  );
}

/** Returns the footnotes on held work, clock skew and the cluster version. @param {Cluster} cluster */
function notes({ log, cluster_version, upgrade, upgrade_held, held, time_ahead }) {
  return [
    held && "The log was restored or recovered. Groups and timers are held until you resume them under Work.",
    time_ahead && `The newest event's time is ${lasting(time_ahead * 1000)} ahead of the nodes' clocks.`,
    upgrade && upgraded(upgrade),
    upgrade_held && !upgrade?.held && "Upgrades of the cluster version are held until ‘cairn cluster upgrade’.",
    log
      ? `Cluster version ${cluster_version}. Log ${log}.`
      : "There is no log yet. This node is waiting for the others.",
  ].filter((text) => typeof text === "string");
}

/** Describes what could be restored if all disks were lost. @param {Cluster} cluster */
function backedUp({ archive, backup }) {
  const texts = [
    archive?.restorable && `everything up to ${at(archive.restorable)} can be restored from the archive.`,
    archive && !archive.restorable && "the archive's latest restore point is not known yet.",
    backup && `the last ‘cairn backup’ completed at ${at(backup)}.`,
  ].filter(Boolean);
  return h(
    "p",
    { class: texts.length === 0 ? "careful" : "" },
    "Backup: ",
    texts.length > 0
      ? texts.join(" And ")
      : "none recorded. ‘cairn backup’ creates one, and -archive keeps one up to date.",
  );
}

/** @param {NonNullable<Cluster["upgrade"]>} upgrade */
function upgraded({ version, at, held, waits_for }) {
  if (held) return `Cluster version ${version} is held: ‘cairn cluster upgrade’ raises it.`;
  if (waits_for?.length) return `Cluster version ${version} is waiting for ${list(waits_for)}.`;
  return `Cluster version ${version} takes effect${at ? ` ${distance(at)}` : " soon"}. Until then nodes can be downgraded.`;
}
