import { apiPath, list, send, signalOf, slowWriteCall, writeCall } from "./endpoints.js";
import { highest, part } from "./history.js";
import { RemovalEndpoints } from "./removals.js";
/** Management of consumer groups and their parked (dead-lettered) events. */
export class GroupEndpoints extends RemovalEndpoints {
    /** Creates or updates a consumer group, such as `{ match: { category: "order" }, start: "beginning" }`. */
    async defineGroup(name, definition, options) {
        return send(this, writeCall("PUT", apiPath("groups", name), definition, signalOf("defineGroup", options)));
    }
    /** Returns the definition and the backlog of a group. */
    async group(name, options) {
        return send(this, { path: apiPath("groups", name), signal: signalOf("group", options) });
    }
    /** Lists all groups, ordered by name. */
    groups(options) {
        return list(this, "groups", { path: "/v1/groups", signal: signalOf("groups", options) });
    }
    /** Deletes a group and its progress. `NotFound` can also mean that a retried attempt deleted it. */
    async deleteGroup(name, options) {
        return send(this, writeCall("DELETE", apiPath("groups", name), undefined, signalOf("deleteGroup", options)));
    }
    /** Stops deliveries. Workers can still acknowledge the events that they have. */
    async pauseGroup(name, options) {
        return send(this, writeCall("POST", apiPath("groups", name, "pause"), {}, signalOf("pauseGroup", options)));
    }
    /** Resumes the deliveries of a paused group. */
    async resumeGroup(name, options) {
        return send(this, writeCall("POST", apiPath("groups", name, "resume"), {}, signalOf("resumeGroup", options)));
    }
    /** Restarts a group after `{ position }` or from `{ time }`, once no event is in flight. It discards the parked events. */
    async seekGroup(name, to, options) {
        const call = slowWriteCall("POST", apiPath("groups", name, "seek"), to, signalOf("seekGroup", options));
        return send(this, { ...call, once: true, place: part(to.position) }); // a second seek would redeliver events again
    }
    /** Lists the parked events of a group with their reasons, in log order. */
    parked(group, options) {
        return list(this, "parked", { path: apiPath("groups", group, "parked"), signal: signalOf("parked", options) });
    }
    /** Lists the events that are waiting for a retry, earliest first. */
    delayed(group, options) {
        return list(this, "delayed", { path: apiPath("groups", group, "delayed"), signal: signalOf("delayed", options) });
    }
    /** Redelivers the parked events at these positions, or `"all"`. Returns their number. */
    async retryParked(group, positions, options) {
        return this.#resolve(apiPath("groups", group, "parked", "retry"), positions, signalOf("retryParked", options));
    }
    /** Acknowledges the parked events at these positions, or `"all"`, without handling them. Returns their number. */
    async dropParked(group, positions, options) {
        return this.#resolve(apiPath("groups", group, "parked", "drop"), positions, signalOf("dropParked", options));
    }
    async #resolve(path, selected, signal) {
        if (selected !== "all" && !Array.isArray(selected))
            throw new TypeError('positions must be an array or "all"');
        const positions = selected === "all" ? undefined : selected;
        if (positions?.length === 0)
            return 0; // the API takes a request without positions to mean all
        const call = { ...writeCall("POST", path, { positions }, signal), place: highest(positions) };
        return (await send(this, call)).events;
    }
}
