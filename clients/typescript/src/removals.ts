// Deletion and expiry of streams, and erasure of payloads.

import type * as api from "./api.js";
import type { Call } from "./call.js";
import type { Cluster } from "./cluster.js";
import { apiPath, type CallOptions, send, slowWriteCall } from "./endpoints.js";
import { InvalidRequest } from "./errors.js";
import { highest } from "./history.js";
import { invalid } from "./names.js";
import { checkOptions, warnOnce } from "./options.js";
import { withQuery } from "./reading.js";
import { newId } from "./uuid.js";

/** Options of `delete` and `planDeletion`. */
export interface DeleteOptions extends CallOptions {
  /** Deletes only the versions below this one. Prefer `truncate`, because an undefined value here deletes the whole stream. */
  before?: number | undefined;
  /** The expected version of the stream. If it differs, the call throws `ConditionFailed`. */
  version?: number | undefined;
}

/** Options of `deleteStreams`. */
export interface DeleteStreamsOptions extends CallOptions {
  /** Only reports what would be deleted. */
  dryRun?: boolean | undefined;
}

/** Options of `truncate`. */
export interface TruncateOptions extends DeleteOptions {
  /** The first version to keep. */
  before: number;
}

/** Options of `planErasure` and `erase`. */
export interface PlanErasureOptions extends CallOptions {
  /** Also ends the processes that the selected events started, without compensation, and erases their streams. */
  endProcesses?: boolean | undefined;
}

/** Options of `erase`. */
export interface EraseOptions extends PlanErasureOptions {
  /**
   * Waits until the payloads are gone from the files of all nodes and the archive, which requires every node to be up. The
   * call then throws `ErasureIncomplete` if selected events, timers or processes remain, or if a retention lock keeps the data.
   */
  wait?: boolean | undefined;
  /** An idempotency key, for repeating the call after a restart. Default: a random one. */
  key?: string | undefined;
}

/** Implements `Client.delete`. */
export async function deleteStream(cluster: Cluster, stream: string, options: DeleteOptions): Promise<api.Deletion> {
  const call = deleteCall(stream, options, false);
  if ("before" in options && options.before === undefined)
    warnOnce("delete: before is undefined, so the whole stream is deleted; use truncate to delete only old events");
  return send(cluster, call);
}

/** Implements `Client.deleteStreams`. */
export async function deleteStreams(
  cluster: Cluster,
  prefix: string,
  options: DeleteStreamsOptions,
): Promise<api.PrefixDeletion> {
  checkOptions("deleteStreams", options, ["dryRun", "signal"]);
  const path = withQuery("/v1/streams", { prefix, dry_run: options.dryRun || undefined });
  const call = slowWriteCall("DELETE", path, undefined, options.signal);
  return send(cluster, { ...call, headers: { "idempotency-key": newId() }, write: !options.dryRun });
}

/** Implements `Client.truncate`. */
export async function truncate(cluster: Cluster, stream: string, options: TruncateOptions): Promise<api.Deletion> {
  checkOptions("truncate", options ?? {}, ["before", "version", "signal"]);
  if (!Number.isSafeInteger(options?.before) || options.before < 1)
    throw new TypeError(
      `truncate: before must be the first version to keep, a positive integer; got ${options?.before}`,
    );
  return send(cluster, deleteCall(stream, options, false));
}

/** Implements `Client.planErasure`. */
export async function planErasure(
  cluster: Cluster,
  request: api.ErasureRequest,
  options: PlanErasureOptions,
): Promise<api.ErasurePlan> {
  checkOptions("planErasure", options, ["endProcesses", "signal"]);
  const call = slowWriteCall("POST", "/v1/erasures?dry_run=true", erasureBody(request, options), options.signal);
  return send<api.ErasurePlan>(cluster, { ...call, write: false, place: highest(request.positions) }).catch(
    explainEndProcesses,
  );
}

/** Omits `end_processes` unless it is set, because nodes up to release 0.5 reject the field. */
export function erasureBody(
  { end_processes, ...rest }: api.ErasureRequest,
  options: PlanErasureOptions,
): api.ErasureRequest {
  const ends = options.endProcesses ?? end_processes;
  return ends ? { ...rest, end_processes: ends } : rest;
}

/** Adds advice to the error with which an older node rejects `end_processes`. */
export function explainEndProcesses(error: unknown): never {
  if (error instanceof InvalidRequest && error.message.includes("end_processes"))
    error.message +=
      "; nodes up to release 0.5 cannot end workflows in an erasure, so upgrade all nodes, or end the workflows first";
  throw error;
}

export function deleteCall(stream: string, options: DeleteOptions, dryRun: boolean): Call {
  checkOptions(dryRun ? "planDeletion" : "delete", options, ["before", "version", "signal"]);
  const { before, version, signal } = options;
  // An empty value would be omitted from the URL, which would delete the whole stream.
  if (String(before) === "") throw invalid("before must be a version, not an empty value");
  const path = withQuery(apiPath("streams", stream), { before, dry_run: dryRun || undefined });
  const headers = { "idempotency-key": newId(), ...(version !== undefined && { "if-match": `"${version}"` }) };
  return { ...slowWriteCall("DELETE", path, undefined, signal), headers, write: !dryRun };
}
