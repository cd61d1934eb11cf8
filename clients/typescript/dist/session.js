import { BeyondEnd, ConditionFailed, LogChanged, Unavailable } from "./errors.js";
import { invalid } from "./names.js";
/** The token of a session whose position is not known. It stands for everything that has committed. */
const latest = "latest";
const tokenForm = /^(\d{1,15})@([!-~]{1,256})$/;
const eventsOrRows = /^\/v1\/(streams(\/.*)?|events(\/\d+)?|query|counts|names|projections\/[^/]+\/rows(\/.*)?)$/;
/** Nodes recognize their own next-page links by this pair of parameters, so it must not be changed. */
const nextPage = /\bat_position=(\d+)%40.*&min_position=\1(&|$)/;
/** A read that returns the node's position and requires no permission. */
const positionPath = "/v1/types";
/** Reports whether a call starts a read of events or rows whose consistency the caller has left to the client. */
export function isSessionRead(call) {
    if (call.write || call.outsideSession || call.method === "DELETE")
        return false;
    const [path = "", query = ""] = call.path.split("?");
    return eventsOrRows.test(path) && !query.includes("consistency=") && !nextPage.test(query);
}
/**
 * Reports whether the session's position covers the outcome of a failed write. Most rejections are not covered, because a
 * follower may report one before it has applied the cause.
 */
export function isPlaced(error) {
    if (error instanceof ConditionFailed)
        return Boolean(error.document.changed && error.position && error.log);
    return error instanceof Unavailable; // nothing was written or learned
}
/** Rejects a client with session reads for an agent adapter, which must see what other processes have stored. */
export function requireLinearizable(client) {
    if (client.sessionReads)
        throw new TypeError("an agent adapter needs linearizable reads: give it a client without sessionReads");
}
/** The session of one client. */
export class Session {
    #history;
    #send;
    /** The number of unplaced writes, and its highest value at the start of a successful barrier. */
    #unplaced = 0;
    #covered = 0;
    constructor(history, send) {
        this.#history = history;
        this.#send = send;
    }
    /** Records that a write has ended without a position that covers its outcome. The next barrier supplies one. */
    noteUnplaced() {
        this.#unplaced++;
    }
    token() {
        if (this.#needsBarrier() || this.#history.isFloorLost)
            return latest;
        return `${this.#history.floor}@${this.#history.newest}`;
    }
    async resume(token, signal) {
        if (token === latest) {
            await this.#barrier(signal);
            return;
        }
        const [, position, log] = tokenForm.exec(token) ?? [];
        if (!log)
            throw invalid("the session token is malformed: discard it");
        const place = { position: Number(position), log };
        if (this.#hasReached(place))
            return;
        // The nearest node has usually applied the position by now, which proves that it exists.
        await this.#send({ path: `${positionPath}?consistency=local`, signal });
        if (this.#hasReached(place))
            return;
        const end = await this.#barrier(signal);
        await this.#history.check(end.node, end.log, place);
        if (place.position > end.position)
            throw invalid("the session token is beyond the end of the log: discard it");
    }
    /** Sends a call as a session read. */
    async read(call) {
        if (this.#needsBarrier())
            await this.#barrier(call.signal);
        const given = call.place ?? { position: 0, log: "" };
        const place = { position: given.position, log: this.#history.logFor(given, false) };
        if (!this.#hasReached(place))
            return this.#send(call); // only the leader can tell whether the caller's position exists
        if (this.#history.isFloorLost)
            return this.#send(call);
        const [path, query] = call.path.split("?");
        const parameters = new URLSearchParams(query);
        parameters.set("consistency", "local");
        parameters.set("min_position", String(this.#history.floor));
        try {
            return await this.#send({ ...call, place, awaitsFloor: true, path: `${path}?${parameters}` });
        }
        catch (error) {
            const isRestored = error instanceof LogChanged && this.#history.newest !== place.log;
            if (!isRestored && !(error instanceof BeyondEnd))
                throw error;
        }
        return this.#send({ ...call, place }); // the cluster has lost the session's position
    }
    #hasReached({ log, position }) {
        return log === this.#history.newest && position <= this.#history.floor;
    }
    #needsBarrier() {
        return this.#unplaced > this.#covered || this.#history.floor === 0;
    }
    /** Advances the session to the end of the log with a linearizable read. */
    async #barrier(signal) {
        const unplaced = this.#unplaced;
        const answer = await this.#send({ path: positionPath, signal });
        this.#covered = Math.max(this.#covered, unplaced);
        return answer;
    }
}
