// Describes the cluster's fault tolerance: the effect that the next node failure would have.

import { count, list } from "./words.js";

/**
 * @typedef {{ id: string, server: string, role: string, alive: boolean, http: string, applied: number, lag?: number, version?: string,
 *   standby?: boolean, standby_http?: string, zone?: string, repair?: string,
 *   error?: string, archive_error?: string, clock_off?: number, disk?: { free: number, reserve: number, state: string, cause?: string } }} Member
 * @typedef {{ reason?: string, leader: string, size: number, survives: number, disk_full?: boolean, held?: boolean, members: Member[],
 *   failing_tasks?: { node: string, task: string, error?: string }[],
 *   archive?: { restorable?: string }, backup?: string, log: string, cluster_version: number, time_ahead?: number,
 *   zones?: { survives_loss: boolean, critical?: string[], unassigned?: string[], leader_zone?: string, notice?: string },
 *   problems?: { detail: string }[], upgrade_held?: boolean,
 *   upgrade?: { version: number, at?: string, held?: boolean, waits_for?: string[] } }} Cluster
 */

/**
 * @param {Cluster} cluster
 * @returns {{ level: "fine" | "careful" | "bad", short: string, next: string[] }} short fits into the page's header
 */
export function risk(cluster) {
  const voters = cluster.members.filter((m) => m.role !== "non-voter");
  const away = voters.filter((m) => !m.alive && !m.repair).map((m) => m.id);
  const full = voters.filter((m) => m.alive && m.disk?.state === "full").map((m) => m.id);
  const missing = [
    away.length > 0 && `${list(away)} ${away.length === 1 ? "is" : "are"} not responding.`,
    ...cluster.members.filter((m) => m.repair).map((m) => `${m.id} is damaged: ${m.repair}.`),
    full.length > 0 && `The disk of ${list(full)} is full.`,
    ...(cluster.problems ?? []).map((p) => `Problem: ${p.detail}.`),
  ].filter((text) => text !== false);
  if (cluster.reason && voters.length === 0)
    return { level: "bad", short: "No cluster yet", next: [`The cluster has not formed: ${cluster.reason}.`] };
  if (!cluster.leader) {
    const next = [
      ...missing,
      ...(cluster.reason ? [`${cluster.reason}.`] : []),
      "Nothing can be appended until a quorum of voters is reachable and elects a leader. Local reads still work.",
    ];
    return { level: "bad", short: "No leader: no appends", next };
  }
  if (cluster.disk_full) {
    const next = [...missing, "Appends are rejected until a quorum has free disk space. Reads still work."];
    return { level: "bad", short: "Disks are full: no appends", next };
  }
  if (voters.length === 1) {
    const next = [
      "There is one voter. If it fails, nothing can be appended until it is back.",
      "If its disk is lost, so are all events without a backup. Three nodes survive the loss of one.",
    ];
    return { level: "careful", short: "1 node, the next failure stops appends", next };
  }
  const nodes = `${voters.filter((m) => m.alive).length} of ${count(voters.length, "node")}`;
  if (cluster.survives === 0) {
    const next = [
      ...missing,
      "If another voter fails, nothing can be appended until one is back. Acknowledged events are kept.",
      ...zoneRisks(cluster),
    ];
    return { level: "bad", short: `${nodes}, the next failure stops appends`, next };
  }
  const leads = `If it is the leader, ${cluster.leader}, appends pause briefly for an election.`;
  const after =
    cluster.survives === 1
      ? "If a second one fails before the first is back, nothing can be appended until then."
      : `Appends stop only when more than ${cluster.survives} are down at the same time.`;
  const next = [...missing, `Any one node may fail: nothing is lost, and appends continue. ${leads}`, after];
  if (cluster.zones?.survives_loss) next.push("The cluster also survives the loss of any one zone.");
  if (cluster.zones?.leader_zone) next.push(`The leader zone is ${cluster.zones.leader_zone}.`);
  const odd = [
    ...zoneRisks(cluster),
    cluster.size > voters.length &&
      `The cluster should have ${count(cluster.size, "voter")}, and has ${voters.length}.`,
    ...cluster.members.map((m) => m.standby && !m.alive && `The standby ${m.id} is not responding.`),
    ...(cluster.failing_tasks ?? []).map(
      ({ node, task, error }) => `The ${task} task of ${node} keeps failing${error ? `: ${error}` : ""}.`,
    ),
    ...cluster.members.map((m) => m.archive_error && `${m.id} can't write the archive.`),
    ...cluster.members.map((m) => m.alive && m.disk?.state === "low" && `The disk of ${m.id} is nearly full.`),
  ].filter((text) => typeof text === "string" && text !== "");
  return {
    level: missing.length + odd.length > 0 ? "careful" : "fine",
    short: `${nodes}, survives ${count(cluster.survives, "failure")}`,
    next: [.../** @type {string[]} */ (odd), ...next],
  };
}

/** Describes what is wrong with the placement of the voters and the leader. @param {Cluster} cluster */
function zoneRisks({ zones }) {
  const risks = [];
  if (zones?.critical) risks.push(`The loss of zone ${zones.critical.join(" or ")} stops appends.`);
  if (zones?.unassigned) risks.push(`The zone of ${list(zones.unassigned)} is unknown.`);
  if (zones?.notice) risks.push(`Note: ${zones.notice}.`);
  return risks;
}
