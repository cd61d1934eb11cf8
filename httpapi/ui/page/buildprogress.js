// Describes the progress of a projection build.

import { count, lasting, list } from "./words.js";

/**
 * @typedef {{ progress: number, rate?: number, seconds_left?: number, paused?: boolean }} Estimate
 * @typedef {Estimate & { slowest_voter?: Estimate & { node: string }, unreachable_voters?: string[] }} Build
 */

/** Rounds down, so that an unfinished build never shows 100 %. @param {number} share with four decimal places */
export const percent = (share) => `${Math.floor(Math.round(10_000 * share) / 100)} %`;

/** Describes a build by its slowest voter, which determines when it goes live. @param {Build} build */
export function buildText(build) {
  const { slowest_voter: voter, unreachable_voters: unreachable } = build;
  const { progress, rate, seconds_left: seconds, paused } = voter ?? build;
  let text = percent(progress);
  if (rate) text += `, ${count(rate, "event")} per second`;
  if (seconds) text += `, about ${lasting(1000 * seconds)} left`;
  if (paused) text += `, paused until ${voter?.node ?? "the node"} has more free disk space`;
  else if (voter && progress < 1) text += ` (slowest voter: ${voter.node})`;
  if (unreachable) text += `; no response from ${list(unreachable)}`;
  return text;
}
