import { LogChanged } from "./errors.js";
export function part(place) {
    const [position, log] = String(place ?? 0).split("@");
    const number = Number(position);
    if (!Number.isSafeInteger(number) || number < 0)
        throw new TypeError(`${place} is not a position`);
    return { position: number, log: log ?? "" };
}
/** Returns the highest of the positions, or 0, without a log ID. */
export function highest(positions = []) {
    return { position: positions.reduce((a, b) => Math.max(a, b), 0), log: "" };
}
/**
 * Tracks the logs that the cluster has had. A restore or a recovery starts a new log, which shares the events of the
 * old one up to some position.
 *
 * Positions and versions are only meaningful within one log, but applications pass them as plain numbers. Each request
 * therefore names the newest log in which the client has seen its position. The client switches to a log that continues
 * the known one. It never switches back, and avoids nodes that serve an older or unrelated log.
 */
export class History {
    /** The ID of the newest log, or "" before the first response. */
    newest = "";
    /** The highest position that the application has seen, by log ID. */
    #seen = new Map();
    /** Caches, by log ID, the earlier logs from which that log was restored or recovered. */
    #ancestors = new Map();
    /** The highest position of the newest log that was passed to `raiseFloor`. */
    #implied = 0;
    /** A floor that was beyond the end of the newest log. */
    #lost;
    #ask;
    constructor(ask) {
        this.#ask = ask;
    }
    see(log, position) {
        if (log && position > (this.#seen.get(log) ?? 0))
            this.#seen.set(log, position);
    }
    /** Records a position that a response reflects without returning it, such as the one at which a stream did not exist. */
    raiseFloor({ log, position }) {
        if (log === this.newest)
            this.#implied = Math.max(this.#implied, position);
    }
    /** The lowest position that a node must have applied for a read to reflect everything that this client has seen. */
    get floor() {
        return Math.max(this.#seen.get(this.newest) ?? 0, this.#implied);
    }
    /** Records that the log ends before the floor, as it does after all disks were reverted to an older copy. */
    noteFloorLost() {
        this.#lost = this.floor;
    }
    /**
     * Whether reads must be linearizable, because no node can reach the floor. That ends when the log has grown past it.
     * Lowering the floor instead could drop the position of a concurrent write.
     */
    get isFloorLost() {
        return this.#lost === this.floor;
    }
    /**
     * Returns the Cairn-Log header for a request whose highest position is `position` of `log`. A write always names the
     * newest log, so that a node with an older one rejects it. Throws {@link LogChanged} if the newest log lacks the
     * position.
     */
    logFor({ log, position }, write) {
        const ancestors = this.#ancestors.get(this.newest) ?? [];
        let from = log;
        if (!from && position > (this.#seen.get(this.newest) ?? 0)) {
            from = ancestors.findLast((ancestor) => position <= (this.#seen.get(ancestor.log) ?? 0))?.log ?? "";
        }
        const ancestor = ancestors.find((one) => one.log === from);
        if (ancestor && position > ancestor.position)
            throw changed(this.newest, from, ancestor.position);
        return log && !(ancestor && write) ? log : this.newest;
    }
    /** Adopts a response's log ID if that log was restored or recovered from the known one. Throws {@link LogChanged} for others. */
    async meet(node, log, named = "") {
        while (log && log !== this.newest) {
            const known = this.newest;
            const before = known || named;
            if (before && before !== log)
                await this.common(node, log, before);
            if (this.newest !== known)
                continue; // a concurrent call has switched logs
            this.newest = log;
            this.#implied = 0;
            this.#lost = undefined;
        }
    }
    /** Throws {@link LogChanged} unless the node's `log` contains `place`, which may be from an earlier log. */
    async check(node, log, place) {
        if (!place.log || !log || place.log === log)
            return;
        const common = await this.common(node, log, place.log);
        if (place.position > common)
            throw changed(log, place.log, common);
    }
    /** Returns the last position that a node's log has in common with an older log. */
    async common(node, log, older) {
        let ancestors = this.#ancestors.get(log);
        if (!ancestors) {
            const state = await this.#ask(node);
            if (state.log !== log)
                throw new Error(`${node} changed from log ${log} to log ${state.log}`);
            ancestors = state.ancestors;
            this.#ancestors.set(log, ancestors);
        }
        const ancestor = ancestors.find((one) => one.log === older);
        if (!ancestor)
            throw changed(log, older, 0);
        return ancestor.position;
    }
}
function changed(log, was, common) {
    const detail = common
        ? `the cluster has log ${log}, which continues log ${was} after position ${common}: revert the effects of later events, or reprocess the log from the start`
        : `the cluster has log ${log}, which does not continue log ${was}: restart the application if it only appends; otherwise reprocess the log from the start`;
    return new LogChanged({
        type: "urn:cairn:error:log-changed",
        title: "Log changed",
        status: 409,
        detail,
        log,
        common_position: common,
    });
}
