import type * as api from "./api.js";
import { apiPath, type CallOptions, poll, send, signalOf, slowWriteCall, writeCall } from "./endpoints.js";
import { CairnError } from "./errors.js";
import { checkOptions } from "./options.js";
import { withQuery } from "./reading.js";
import { RowEndpoints } from "./rows.js";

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

/** Definition and status of projections. */
export abstract class ProjectionEndpoints extends RowEndpoints {
  /**
   * Creates or updates a projection, and waits until it is live. It is idempotent. An invalid one throws `BadDefinition`.
   *
   * Changing a definition, even the spacing of an expression, rebuilds the rows without deleted events. Totals lose their
   * contribution, and reverting does not restore it. The result's `trial.deleted` is an upper bound on the number of such
   * events. To see it beforehand, run `cairn apply --dry-run`.
   */
  async defineProjection(name: string, definition: api.Definition, options: DefineOptions = {}): Promise<api.Defined> {
    checkOptions("defineProjection", options, ["wait", "force", "signal"]);
    const { wait = true, force, signal } = options;
    const path = withQuery(apiPath("projections", name), { force: force || undefined });
    const defined = await send<api.Defined>(this, writeCall("PUT", path, definition, signal));
    if (!wait || defined.state === "live") return defined;
    await this.waitLive(name, defined.generation, { signal });
    return { ...defined, state: "live" };
  }

  /**
   * Waits until a generation (one build) of a projection serves reads and enforces its guards. It throws a `CairnError` with
   * the code `not-live` if the generation was replaced, or if an event blocks it.
   */
  async waitLive(name: string, generation: number, options?: CallOptions): Promise<void> {
    const signal = signalOf("waitLive", options);
    await poll(
      () => this.projection(name, { signal }),
      (status) => isLive(status, generation),
      signal,
    );
  }

  /** Applies a definition to stored events for a limited time and returns the first rows. It stores nothing. */
  async tryProjection(definition: api.Definition, options: TryOptions = {}): Promise<api.Attempt> {
    checkOptions("tryProjection", options, ["after", "prefix", "limit", "duration", "signal"]);
    const { after, prefix, limit, duration = "500ms", signal } = options;
    const path = withQuery("/v1/projections/try", { after, prefix, limit, timeout: duration });
    return send(this, { ...slowWriteCall("POST", path, definition, signal), write: false });
  }

  /** Returns the definition and the status of a projection. */
  async projection(name: string, options?: CallOptions): Promise<api.Projection> {
    return send(this, { path: apiPath("projections", name), signal: signalOf("projection", options) });
  }

  /** Returns all projections, ordered by name. */
  async projections(options?: CallOptions): Promise<api.Projection[]> {
    const call = { path: "/v1/projections", signal: signalOf("projections", options) };
    return (await send<api.Projections>(this, call)).projections;
  }

  /** Deletes a projection with its rows and guards. `NotFound` can also mean that a retried attempt deleted it. */
  async deleteProjection(name: string, options?: CallOptions): Promise<void> {
    return send(
      this,
      writeCall("DELETE", apiPath("projections", name), undefined, signalOf("deleteProjection", options)),
    );
  }
}

/** Reports whether a generation is live, and throws if it never will be. */
function isLive(status: api.Projection, generation: number): boolean {
  const build = status.generation === generation ? status : (status.next ?? status);
  const notLive = (reason: string) => new CairnError("not-live", `projection ${status.name} cannot go live: ${reason}`);
  const blocked = (position: number) =>
    notLive(`no key can be computed for the event at position ${position}, so the guards would reject every append`);
  if (build.withdrawn?.generation === generation) throw blocked(build.withdrawn.blocked_by);
  if (build.generation !== generation) throw notLive(`generation ${generation} was replaced by ${build.generation}`);
  if (build.state !== "live" && build.blocked) throw blocked(build.blocked.position);
  return build.state === "live";
}
