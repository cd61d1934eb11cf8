// Definition and status of projections.

import type * as api from "./api.js";
import type { Cluster } from "./cluster.js";
import { type CallOptions, send, slowWriteCall } from "./endpoints.js";
import { CairnError } from "./errors.js";
import { checkOptions } from "./options.js";
import { withQuery } from "./reading.js";

/** Options of `defineProjection` and `registerSchema`. */
export interface DefineOptions extends CallOptions {
  /** Whether to wait until the definition is active. Default: true. */
  wait?: boolean | undefined;
  /** Accepts a definition that fails its dry run: a projection that fails on every event, or a schema that breaks guarded rows. */
  force?: boolean | undefined;
}

/** Options of `tryProjection`. */
export interface TryOptions extends CallOptions {
  /** Starts after this position. */
  after?: number | undefined;
  /** Select the rows to return. */
  prefix?: string | undefined;
  limit?: number | undefined;
  /** How long the node applies events, up to `"10s"`. Default: `"500ms"`. */
  duration?: string | undefined;
}

/** Implements `Client.tryProjection`. */
export async function tryProjection(
  cluster: Cluster,
  definition: api.Definition,
  options: TryOptions,
): Promise<api.Attempt> {
  checkOptions("tryProjection", options, ["after", "prefix", "limit", "duration", "signal"]);
  const { after, prefix, limit, duration = "500ms", signal } = options;
  const path = withQuery("/v1/projections/try", { after, prefix, limit, timeout: duration });
  return send(cluster, { ...slowWriteCall("POST", path, definition, signal), write: false });
}

/** Reports whether a generation is live, and throws if it never will be. */
export function isLive(status: api.Projection, generation: number): boolean {
  const build = status.generation === generation ? status : (status.next ?? status);
  const notLive = (reason: string) => new CairnError("not-live", `projection ${status.name} cannot go live: ${reason}`);
  const blocked = (position: number) =>
    notLive(`no key can be computed for the event at position ${position}, so the guards would reject every append`);
  if (build.withdrawn?.generation === generation) throw blocked(build.withdrawn.blocked_by);
  if (build.generation !== generation) throw notLive(`generation ${generation} was replaced by ${build.generation}`);
  if (build.state !== "live" && build.blocked) throw blocked(build.blocked.position);
  return build.state === "live";
}
