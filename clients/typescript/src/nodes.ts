import type * as api from "./api.js";

/** A failed node is avoided for a period that doubles with each failure, and is then probed. */
interface Cooldown {
  length: number;
  until: number;
  asked: boolean;
}

const shortestCooldown = 250;
const longestCooldown = 10_000;

/** The interval between membership refreshes in milliseconds, and the shorter one after a failure or a leader change. */
const learnEvery = 5_000;
const learnAgain = 1_000;

/** Tracks the addresses and the health of the nodes, and the leader. */
export class Nodes {
  /** The active cluster version, or 0 until it is known. */
  clusterVersion = 0;
  readonly #seeds: readonly string[];
  readonly #fixed: boolean;
  #members: string[] = [];
  #leader = "";
  /** The node that responded last. Reads prefer it. */
  #current = "";
  readonly #failing = new Map<string, Cooldown>();
  #learned = 0;
  #changed = false;

  /** With `fixed`, only the seeds are used, in the given order. */
  constructor(seeds: readonly string[], fixed: boolean) {
    this.#seeds = seeds;
    this.#fixed = fixed;
  }

  /** Returns all known nodes in order of preference. */
  all(leaderFirst = false): string[] {
    if (this.#fixed) return [...this.#seeds];
    const list = [leaderFirst ? this.#leader : "", this.#current, ...this.#members, ...this.#seeds];
    return [...new Set(list)].filter((node) => node !== "");
  }

  /**
   * The node to try next. Nodes that have failed come last. Returns undefined if all were tried.
   */
  pick(leaderFirst: boolean, tried: readonly string[] = []): string | undefined {
    const left = this.all(leaderFirst).filter((node) => !tried.includes(node));
    const until = (node: string) => this.#failing.get(node)?.until ?? 0;
    return left.reduce<string | undefined>(
      (best, node) => (best === undefined || until(node) < until(best) ? node : best),
      undefined,
    );
  }

  /** Records a response, and the leader that it named. */
  answered(node: string, leader?: string): void {
    this.#failing.delete(node);
    this.#current = node;
    const base = leader && address(leader);
    if (base && base !== this.#leader && this.#mayAsk(base)) {
      this.#leader = base;
      this.#changed = true;
    }
  }

  /** Starts or extends the cooldown of a node. */
  failed(node: string): void {
    this.#changed = true;
    if (this.#leader === node) this.#leader = "";
    if (this.#current === node) this.#current = "";
    const length = Math.min(2 * (this.#failing.get(node)?.length ?? shortestCooldown / 2), longestCooldown);
    this.#failing.set(node, { length, until: Date.now() + length, asked: false });
  }

  /** Updates the members and the leader from a cluster status. */
  learn(cluster: api.Cluster): void {
    this.clusterVersion = cluster.cluster_version;
    const http = (member: api.Member) => address(member.http);
    const usable = (node: string | undefined): node is string => node !== undefined && this.#mayAsk(node);
    this.#members = cluster.members.map(http).filter(usable);
    this.#leader =
      cluster.members
        .filter((member) => member.role === "leader")
        .map(http)
        .find(usable) ?? "";
  }

  /** Returns the nodes to query for the cluster status now, to probe them or to refresh the membership. */
  due(): string[] {
    const now = Date.now();
    const ask: string[] = [];
    for (const [node, cooldown] of this.#failing) {
      if (cooldown.asked || now < cooldown.until) continue;
      cooldown.asked = true;
      ask.push(node);
    }
    const healthy = this.pick(false);
    if (healthy && now - this.#learned >= (this.#changed ? learnAgain : learnEvery)) {
      this.#learned = now;
      this.#changed = false;
      if (!ask.includes(healthy)) ask.push(healthy);
    }
    return ask;
  }

  /**
   * Reports whether a discovered address is safe to use. If all seeds use TLS, plain HTTP would expose the token. A
   * Unix socket is used only if a seed is one, because its path may refer to another machine.
   */
  #mayAsk(node: string): boolean {
    if (node.startsWith("unix:")) return this.#seeds.some((seed) => seed.startsWith("unix:"));
    return node.startsWith("https:") || !this.#seeds.every((seed) => seed.startsWith("https:"));
  }
}

/**
 * Normalizes an address to http://host:port or unix:/path, without a trailing slash. Returns undefined if it is
 * invalid.
 */
export function address(text: string): string | undefined {
  const trimmed = text.trim();
  if (trimmed.startsWith("unix:")) return trimmed.replace(/^unix:\/\/\//, "unix:/");
  try {
    const url = new URL(trimmed.includes("://") ? trimmed : `http://${trimmed}`);
    if (!/^https?:$/.test(url.protocol) || url.search || url.hash) return undefined;
    return url.origin + url.pathname.replace(/\/+$/, "");
  } catch {
    return undefined;
  }
}
