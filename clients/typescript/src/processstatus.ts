import type * as api from "./api.js";
import type { CallOptions } from "./endpoints.js";

/** The methods of the client that a status needs. */
interface Client {
  group(name: string, options: CallOptions): Promise<api.Group>;
  parked(group: string, options: CallOptions): AsyncIterable<api.ParkedEvent>;
  delayed(group: string, options: CallOptions): AsyncIterable<api.DelayedEvent>;
  row<S>(projection: string, key: string, options: CallOptions): Promise<{ state: S }>;
}

/** The status of an unfinished process. */
export interface ProcessStatus {
  /** A process is `sleeping` in any wait. */
  state: "parked" | "retrying" | "sleeping" | "running";
  /** Why the process is parked or retrying. */
  reason: string;
  /** True if the process's consumer group is paused, so that the process receives no events. */
  paused: boolean;
}

/** Returns a process's status. It checks the consumer group first, because only that shows parked and retried events. */
export async function processStatus(
  client: Client,
  name: string,
  tag: string,
  options: CallOptions,
): Promise<ProcessStatus> {
  const group = await client.group(name, options);
  const prefix = `${group.key.replace(/^tag:/, "")}:`;
  if (!tag.startsWith(prefix)) throw new TypeError(`workflows of ${name} have tags such as ${prefix}7, not "${tag}"`);
  const paused = Boolean(group.paused || group.held);
  for await (const { key, reason = "" } of client.parked(name, options))
    if (key === tag) return { state: "parked", reason, paused };
  for await (const { key, reason = "" } of client.delayed(name, options))
    if (key === tag) return { state: "retrying", reason, paused };
  const row = await client.row<{ waiting?: unknown }>(name, `${name}-${tag.slice(prefix.length)}`, options);
  return { state: row.state.waiting ? "sleeping" : "running", reason: "", paused };
}
