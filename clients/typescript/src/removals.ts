import type * as api from "./api.js";
import type { Call } from "./call.js";
import { apiPath, type CallOptions, send, signalOf, slowWriteCall, wholeList } from "./endpoints.js";
import { awaitErasure } from "./erasurewait.js";
import { InvalidRequest } from "./errors.js";
import { highest } from "./history.js";
import { newId } from "./ids.js";
import { invalid } from "./names.js";
import { checkOptions, warnOnce } from "./options.js";
import { withQuery } from "./reading.js";
import { SchemaEndpoints } from "./schemas.js";

/** Options of `delete` and `planDeletion`. */
export interface DeleteOptions extends CallOptions {
  /** Deletes only the versions below this one. Prefer `truncate`, because an undefined value here deletes the whole stream. */
  before?: number | undefined;
  /** The expected version of the stream. If it differs, the call throws `ConditionFailed`. */
  version?: number | undefined;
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

/** Deletion and expiry of streams, and erasure of payloads. */
export abstract class RemovalEndpoints extends SchemaEndpoints {
  /** Permanently deletes a stream. Use `truncate` to delete only its oldest events. */
  async delete(stream: string, options: DeleteOptions = {}): Promise<api.Deletion> {
    const call = deleteCall(stream, options, false);
    if ("before" in options && options.before === undefined)
      warnOnce("delete: before is undefined, so the whole stream is deleted; use truncate to delete only old events");
    return send(this, call);
  }

  /** Permanently deletes the events of a stream whose versions are below `before`. */
  async truncate(stream: string, options: TruncateOptions): Promise<api.Deletion> {
    checkOptions("truncate", options ?? {}, ["before", "version", "signal"]);
    if (!Number.isSafeInteger(options?.before) || options.before < 1)
      throw new TypeError(
        `truncate: before must be the first version to keep, a positive integer; got ${options?.before}`,
      );
    return send(this, deleteCall(stream, options, false));
  }

  /** Reports what `delete` or `truncate` would remove. It changes nothing. */
  async planDeletion(stream: string, options: DeleteOptions = {}): Promise<api.DeletionPlan> {
    return send(this, deleteCall(stream, options, true));
  }

  /**
   * Deletes each stream of a category a duration after its last event, such as `"30d"`. `null` removes the rule. It requires
   * admin permission.
   */
  expire(category: string, after: string, options?: CallOptions): Promise<api.ExpiryRule>;
  expire(category: string, after: null, options?: CallOptions): Promise<undefined>;
  expire(category: string, after: string | null, options?: CallOptions): Promise<api.ExpiryRule | undefined> {
    const signal = signalOf("expire", options);
    const path = apiPath("expiry", category);
    return send(
      this,
      after === null ? { method: "DELETE", path, write: true, signal } : slowWriteCall("PUT", path, { after }, signal),
    );
  }

  /** Reports how many streams an expiry rule would delete now. It changes nothing. */
  async planExpiry(category: string, after: string, options?: CallOptions): Promise<api.ExpiryRule> {
    const path = `${apiPath("expiry", category)}?dry_run=true`;
    return send(this, { ...slowWriteCall("PUT", path, { after }, signalOf("planExpiry", options)), write: false });
  }

  /** Returns all expiry rules. */
  async expiry(options?: CallOptions): Promise<api.Expiry> {
    return send(this, { path: "/v1/expiry", signal: signalOf("expiry", options) });
  }

  /**
   * Permanently erases the data and metadata of the selected events. Stream names, types, ids, tags and `reason` remain in
   * the log, so they must not contain personal data.
   */
  async erase(request: api.ErasureRequest, options: EraseOptions = {}): Promise<api.Erasure> {
    checkOptions("erase", options, ["endProcesses", "wait", "key", "signal"]);
    const { wait, key = newId(), signal } = options;
    const body = erasureBody(request, options);
    const call = slowWriteCall("POST", "/v1/erasures", body, signal);
    const erasure = await send<api.Erasure>(this, {
      ...call,
      headers: { "idempotency-key": key },
      place: highest(request.positions),
    }).catch(explainEndProcesses);
    return wait ? awaitErasure(this, body, erasure, signal) : erasure;
  }

  /** Reports what `erase` would erase, and the affected projections, groups and processes. It changes nothing. */
  async planErasure(request: api.ErasureRequest, options: PlanErasureOptions = {}): Promise<api.ErasurePlan> {
    checkOptions("planErasure", options, ["endProcesses", "signal"]);
    const call = slowWriteCall("POST", "/v1/erasures?dry_run=true", erasureBody(request, options), options.signal);
    return send<api.ErasurePlan>(this, { ...call, write: false, place: highest(request.positions) }).catch(
      explainEndProcesses,
    );
  }

  /** Returns an erasure with the progress of each node. */
  async erasure(id: string, options?: CallOptions): Promise<api.Erasure> {
    return send(this, { path: apiPath("erasures", id), signal: signalOf("erasure", options) });
  }

  /** Returns all erasures, oldest first, without their progress. */
  async erasures(options?: CallOptions): Promise<api.Erasure[]> {
    const call = { path: "/v1/erasures", signal: signalOf("erasures", options) };
    return wholeList(this, "erasures", call);
  }
}

/** Omits `end_processes` unless it is set, because nodes up to release 0.5 reject the field. */
function erasureBody({ end_processes, ...rest }: api.ErasureRequest, options: PlanErasureOptions): api.ErasureRequest {
  const ends = options.endProcesses ?? end_processes;
  return ends ? { ...rest, end_processes: ends } : rest;
}

/** Adds advice to the error with which an older node rejects `end_processes`. */
function explainEndProcesses(error: unknown): never {
  if (error instanceof InvalidRequest && error.message.includes("end_processes"))
    error.message +=
      "; nodes up to release 0.5 cannot end processes in an erasure, so upgrade all nodes, or end the processes first";
  throw error;
}

function deleteCall(stream: string, options: DeleteOptions, dryRun: boolean): Call {
  checkOptions(dryRun ? "planDeletion" : "delete", options, ["before", "version", "signal"]);
  const { before, version, signal } = options;
  // An empty value would be omitted from the URL, which would delete the whole stream.
  if (String(before) === "") throw invalid("before must be a version, not an empty value");
  const path = withQuery(apiPath("streams", stream), { before, dry_run: dryRun || undefined });
  const headers = { "idempotency-key": newId(), ...(version !== undefined && { "if-match": `"${version}"` }) };
  return { ...slowWriteCall("DELETE", path, undefined, signal), headers, write: !dryRun };
}
