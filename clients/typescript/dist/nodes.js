const shortestCooldown = 250;
const longestCooldown = 10_000;
/** The interval between membership refreshes in milliseconds, and the shorter one after a failure or a leader change. */
const learnEvery = 5_000;
const learnAgain = 1_000;
/** The interval at which a client with session reads checks the readiness and distance of each node, in milliseconds. */
const measureEvery = 5_000;
/** Tracks the addresses and the health of the nodes, and the leader. */
export class Nodes {
    /** The active cluster version, or 0 until it is known. */
    clusterVersion = 0;
    #seeds;
    #fixed;
    #history;
    #members = [];
    #leader = "";
    /** How often a response has named a new leader. */
    leadersNamed = 0;
    /** The node that responded last. Reads prefer it. */
    #current = "";
    #failing = new Map();
    #learned = 0;
    #changed = false;
    /** With session reads, the round-trip times of the ready nodes, in order of preference. */
    #ready = new Map();
    #measured = 0;
    /** With `fixed`, only the seeds are used, in the given order. */
    constructor(seeds, fixed, history) {
        this.#seeds = seeds;
        this.#fixed = fixed;
        this.#history = history;
    }
    /** Returns all known nodes in order of preference. */
    all(leaderFirst = false) {
        const ready = this.#ready.keys();
        if (this.#fixed)
            return [...new Set([...ready, ...this.#seeds])];
        const list = [leaderFirst ? this.#leader : "", ...ready, this.#current, ...this.#members, ...this.#seeds];
        return [...new Set(list)].filter((node) => node !== "");
    }
    /**
     * The node to try next. Nodes that have failed come last. Returns undefined if all were tried.
     */
    pick(leaderFirst, tried = []) {
        const left = this.all(leaderFirst).filter((node) => !tried.includes(node));
        const until = (node) => this.#failing.get(node)?.until ?? 0;
        return left.reduce((best, node) => (best === undefined || until(node) < until(best) ? node : best), undefined);
    }
    /** Records a response, and the leader that it named. */
    answered(node, leader) {
        this.#failing.delete(node);
        this.#current = node;
        const base = leader && address(leader);
        if (base && base !== this.#leader && this.#mayAsk(base)) {
            this.#leader = base;
            this.leadersNamed++;
            this.#changed = true;
        }
    }
    /** Starts or extends the cooldown of a node. */
    failed(node) {
        this.#changed = true;
        // A node that has just begun to fall behind still passes the readiness check, and needs an interval to find out.
        if (this.#ready.delete(node))
            this.#measured = Date.now();
        if (this.#leader === node)
            this.#leader = "";
        if (this.#current === node)
            this.#current = "";
        const length = Math.min(2 * (this.#failing.get(node)?.length ?? shortestCooldown / 2), longestCooldown);
        this.#failing.set(node, { length, until: Date.now() + length, asked: false });
    }
    /**
     * Updates the members and the leader from a cluster status. `leadersNamed` is that field from before the request.
     * A leader that was named since may be newer, so it is kept.
     */
    learn(cluster, leadersNamed) {
        this.clusterVersion = cluster.cluster_version;
        this.#changed ||= !this.#history.newest;
        const http = (member) => address(member.http);
        const usable = (node) => node !== undefined && this.#mayAsk(node);
        const members = cluster.members.map(http).filter(usable);
        if (members.join() !== this.#members.join())
            this.#measured = 0; // a new member may be nearer
        this.#members = members;
        if (this.#leader && leadersNamed !== this.leadersNamed)
            return;
        this.#leader =
            cluster.members
                .filter((member) => member.role === "leader")
                .map(http)
                .find(usable) ?? "";
    }
    /** Returns the nodes to query for the cluster status now, to probe them or to refresh the membership. */
    due() {
        const now = Date.now();
        const ask = [];
        for (const [node, cooldown] of this.#failing) {
            if (cooldown.asked || now < cooldown.until)
                continue;
            cooldown.asked = true;
            ask.push(node);
        }
        const healthy = this.pick(false);
        if (healthy && now - this.#learned >= (this.#changed ? learnAgain : learnEvery)) {
            this.#learned = now;
            this.#changed = false;
            if (!ask.includes(healthy))
                ask.push(healthy);
        }
        return ask;
    }
    /** Returns all nodes once per interval. The caller calls `noteReady` or `noteUnready` for each. */
    toMeasure() {
        if (Date.now() - this.#measured < measureEvery)
            return [];
        this.#measured = Date.now();
        // The address of a former member may belong to another service by now.
        const all = [...new Set([...(this.#fixed ? [] : this.#members), ...this.#seeds])];
        this.#ready = new Map([...this.#ready].filter(([node]) => all.includes(node)));
        return all.length > 1 ? all : [];
    }
    /** Ranks a node by its round-trip time or, if the nodes are fixed, by the configured order. */
    noteReady(node, roundTrip) {
        const [preferred] = this.#ready.keys();
        const rank = ([one, time]) => {
            if (this.#fixed)
                return this.#seeds.indexOf(one);
            return one === preferred ? time * 0.75 : time; // jitter must not move reads between equally distant nodes
        };
        this.#ready.set(node, roundTrip);
        this.#ready = new Map([...this.#ready].sort((a, b) => rank(a) - rank(b)));
    }
    noteUnready(node) {
        this.#ready.delete(node);
    }
    /**
     * Reports whether a discovered address is safe to use. If all seeds use TLS, plain HTTP would expose the token. A
     * Unix socket is used only if a seed is one, because its path may refer to another machine.
     */
    #mayAsk(node) {
        // An advertised address may reach another cluster, which rejects a request only if the request names the log.
        if (!this.#history.newest)
            return false;
        if (node.startsWith("unix:"))
            return this.#seeds.some((seed) => seed.startsWith("unix:"));
        return node.startsWith("https:") || !this.#seeds.every((seed) => seed.startsWith("https:"));
    }
}
/**
 * Normalizes an address to http://host:port or unix:/path, without a trailing slash. Returns undefined if it is
 * invalid.
 */
export function address(text) {
    const trimmed = text.trim();
    if (trimmed.startsWith("unix:"))
        return trimmed.replace(/^unix:\/\/\//, "unix:/");
    try {
        const url = new URL(trimmed.includes("://") ? trimmed : `http://${trimmed}`);
        if (!/^https?:$/.test(url.protocol) || url.search || url.hash)
            return undefined;
        return url.origin + url.pathname.replace(/\/+$/, "");
    }
    catch {
        return undefined;
    }
}
