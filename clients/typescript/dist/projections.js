// Definition and status of projections.
import { send, slowWriteCall } from "./endpoints.js";
import { CairnError } from "./errors.js";
import { checkOptions } from "./options.js";
import { withQuery } from "./reading.js";
/** Implements `Client.tryProjection`. */
export async function tryProjection(cluster, definition, options) {
    checkOptions("tryProjection", options, ["after", "prefix", "limit", "duration", "signal"]);
    const { after, prefix, limit, duration = "500ms", signal } = options;
    const path = withQuery("/v1/projections/try", { after, prefix, limit, timeout: duration });
    return send(cluster, { ...slowWriteCall("POST", path, definition, signal), write: false });
}
/** Reports whether a schema version is active, and throws if it never will be. */
export function isActive(types, type, version) {
    const { newest = 0, pending = 0 } = types.find((one) => one.type === type) ?? {};
    if (Math.max(newest, pending) >= version)
        return newest >= version;
    throw new CairnError("not-live", `schema ${version} of type ${type} is not registered, because its release was abandoned: stream $types has the reason`);
}
/** Reports whether a release is active, and throws if it was abandoned. */
export function isReleased(status) {
    if (status.state !== "abandoned")
        return status.state === "live";
    throw new CairnError("not-live", `nothing was changed, because the release was abandoned: ${status.reason}`);
}
/** Reports whether a build is the awaited generation, or another build of the same definition that stands for it. */
function continues(build, generation) {
    return build.awaited ?? ((build.defined || build.generation) <= generation && generation <= build.generation);
}
/** Reports whether a generation is live, and throws if it never will be. */
export function isLive(status, generation) {
    const build = continues(status, generation) ? status : (status.next ?? status);
    const notLive = (reason) => new CairnError("not-live", `projection ${status.name} cannot go live: ${reason}`);
    const blocked = (position) => notLive(`no key can be computed for the event at position ${position}, so the guards would reject every append`);
    if (build.withdrawn?.generation === generation)
        throw blocked(build.withdrawn.blocked_by);
    if (!continues(build, generation)) {
        if (status.abandoned && status.abandoned.generation <= generation)
            throw notLive(status.abandoned.reason);
        throw notLive(`generation ${generation} was replaced by ${build.generation}`);
    }
    if (build.state !== "live" && build.blocked)
        throw blocked(build.blocked.position);
    return build.state === "live";
}
