import { pause } from "./attempt.js";
import type { Call, Sender } from "./call.js";
import { CairnError, OutcomeUnknown, Problem, Unavailable } from "./errors.js";
import { Broken, OtherLog, Refusal } from "./refusal.js";
import { NotSent } from "./transport.js";

const shortestPause = 20;
const longestPause = 1_000;
/** Caps Retry-After, in milliseconds, because the rate limit may be lifted earlier. */
const longestLimitPause = 10_000;

/** Chooses the node and the backoff for each attempt of one call, and tracks whether the outcome is unknown. */
export class Retries {
  readonly #cluster: Sender;
  readonly #call: Call;
  #start = Date.now();
  /** Nodes tried in this round. A pause follows each round. */
  #tried: string[] = [];
  readonly #asked = new Set<string>();
  readonly #foreign = new Set<string>();
  #node = "";
  #attempts = 0;
  #backoff = shortestPause;
  /** True if an attempt may have committed, or may still commit. */
  #unknown = false;
  #refusal: Problem | undefined;
  #tokenRefused = false;

  constructor(cluster: Sender, call: Call) {
    this.#cluster = cluster;
    this.#call = call;
  }

  /** True if an earlier attempt may have committed, or may still commit. */
  get isUnknown(): boolean {
    return this.#unknown;
  }

  /** Returns the node for the next attempt. `made` records an attempt that the caller has already made. */
  next(made?: string): string {
    const { nodes } = this.#cluster;
    const leaderFirst = this.#call.write ?? false;
    let node = made ?? nodes.pick(leaderFirst, this.#tried);
    if (node === undefined) {
      this.#tried = [];
      node = nodes.pick(leaderFirst) as string; // at least one node is configured
    }
    this.#tried.push(node);
    this.#asked.add(node);
    this.#attempts++;
    this.#node = node;
    return node;
  }

  /** Waits before the next attempt, or throws the call's error if it must not be retried. */
  async again(error: unknown): Promise<void> {
    const final = this.#finalOf(error);
    if (final === undefined) return this.#pause(error);
    // The error may have been created by a shared connection, so its stack would not show the caller.
    if (final instanceof CairnError) Error.captureStackTrace?.(final, this.again);
    throw final;
  }

  /** Records a failed attempt. Returns the call's error, or undefined to retry. */
  #finalOf(error: unknown): unknown {
    const { signal, once } = this.#call;
    if (signal?.aborted) return signal.reason;
    if (error instanceof Problem) return this.#refused(error);
    this.#note(error);
    if (error instanceof Refusal && this.#mayHaveNextToken(error.problem)) return undefined;
    if (error instanceof Refusal && isFinal(error.problem)) return this.#refused(error.problem);
    if (error instanceof OtherLog && !this.#mayBeElsewhere())
      return error.done ? this.#unknownAfter(error) : this.#refused(error.cause as Problem);
    const hopeless =
      isUntrusted(error) && this.#cluster.nodes.pick(this.#call.write ?? false, this.#tried) === undefined;
    return this.#over() || (once && this.#unknown) || hopeless ? this.#giveUp(error) : undefined;
  }

  /** If a token from the callback is rejected, one more attempt is made, because the token may have been rotated. */
  #mayHaveNextToken({ code }: Problem): boolean {
    if (code !== "unauthenticated" || typeof this.#cluster.settings.token !== "function") return false;
    const first = !this.#tokenRefused;
    this.#tokenRefused = true;
    return first && !(this.#call.once && this.#unknown);
  }

  #note(error: unknown): void {
    const { nodes, transport } = this.#cluster;
    const write = this.#call.write ?? false;
    if (error instanceof Refusal) {
      const { status } = error.problem.document;
      this.#refusal = error.problem;
      this.#cluster.history.raiseFloor(error.problem);
      if (isLimit(error)) this.#start = Date.now(); // rate limiting does not count towards retryFor
      this.#unknown ||= write && status >= 500 && status !== 503 && error.problem.code !== "disk-full";
      if (status < 500 || ["overloaded", "disk-full", "no-leader"].includes(error.problem.code))
        nodes.answered(this.#node, error.leader);
      else nodes.failed(this.#node);
      if (error.problem.code === "timeout") transport.renew?.();
      return;
    }
    this.#unknown ||= write && !(error instanceof NotSent) && !(error instanceof OtherLog && !error.done);
    if (!(error instanceof Broken)) nodes.failed(this.#node);
    if (!(error instanceof NotSent)) transport.renew?.();
  }

  /** Returns the error for a rejection. The outcome is unknown if a delayed attempt could still commit. */
  #refused(problem: Problem): Error {
    const conclusive = this.#call.isConclusive?.(problem) ?? !mayHoldLater(problem);
    return this.#unknown && !conclusive ? this.#unknownAfter(problem) : problem;
  }

  #unknownAfter(cause: unknown): OutcomeUnknown {
    return new OutcomeUnknown(`the outcome of the write is unknown: ${messageOf(cause)}`, this.#call.ids ?? [], {
      cause,
    });
  }

  #giveUp(error: unknown): Error {
    if (this.#unknown) return this.#unknownAfter(error);
    const cause = this.#refusal ?? error; // a rejection is more informative than a timeout
    const hint = isUntrusted(error) ? "; for a private CA, specify its certificate with the option ca or CAIRN_CA" : "";
    const proxy = (!this.#refusal && this.#cluster.transport.proxyNote?.(this.#node)) || "";
    const attempts = this.#attempts === 1 ? "1 attempt" : `${this.#attempts} attempts`;
    return new Unavailable(
      `no node could serve the request (${attempts} at ${[...this.#asked].join(", ")}): ${messageOf(cause)}${hint}${proxy}`,
      { cause },
    );
  }

  #over(): boolean {
    return !this.#call.endless && Date.now() - this.#start >= this.#cluster.settings.retryFor;
  }

  /** Records that the node has a different log, and reports whether another node may have the right one. */
  #mayBeElsewhere(): boolean {
    this.#foreign.add(this.#node);
    return !this.#over() && this.#cluster.nodes.all().some((node) => !this.#foreign.has(node));
  }

  /** Waits, unless the node failed and there is another one to try. */
  async #pause(error: unknown): Promise<void> {
    if (error instanceof Refusal && isLimit(error)) {
      this.#tried = []; // stay on this node, because switching would evade its limit
      const asked = Math.min(Math.max(error.wait, 1_000), longestLimitPause);
      await pause(asked * (1 + Math.random() / 10), this.#call.signal);
      this.#start = Date.now();
      return;
    }
    const leaderFirst = this.#call.write ?? false;
    const refused = error instanceof Refusal;
    if (!refused && this.#cluster.nodes.pick(leaderFirst, this.#tried) !== undefined) return;
    const asked = refused && error.problem.code === "overloaded" ? Math.min(error.wait, longestPause) : 0;
    const wait = Math.max((this.#backoff * (1 + Math.random())) / 2, asked);
    this.#backoff = Math.min(2 * this.#backoff, longestPause);
    if (refused) {
      // Another node may be able to reach a quorum. For other errors, the same node may recover soon.
      const elsewhere = !leaderFirst || ["no-leader", "timeout"].includes(error.problem.code);
      this.#tried = elsewhere ? [this.#node] : [];
    }
    await pause(wait, this.#call.signal);
  }
}

/** Reports whether a retry is pointless. Building a projection can take hours, and a full disk needs an operator. */
export function isFinal({ code, document: { status } }: Problem): boolean {
  if (["projection-building", "disk-full"].includes(code)) return true;
  return status < 500 && !["not-attempted", "rate-limited"].includes(code);
}

/** Reports whether the token is rate-limited or paused. */
function isLimit({ problem }: Refusal): boolean {
  return problem.code === "rate-limited";
}

/**
 * Reports whether an earlier attempt of a rejected append, still in flight, could yet commit. It cannot if the events that were read
 * have changed, or if the stream is past the expected version. A deletion can make any other condition hold, the state that a guard
 * checks can change, and the earlier attempt may have passed authorization.
 */
export function mayHoldLater({ code, document: { stream, changed, expected = 0, actual = 0 } }: Problem): boolean {
  if (["guard-failed", "fold-failed", "schema-violation", "disk-full", "unauthenticated", "forbidden"].includes(code))
    return true;
  const staysAhead = expected > 0 || stream?.startsWith("$"); // system streams are never deleted
  return code === "condition-failed" && !changed && !(staysAhead && actual > expected);
}

/** Reports whether the node's certificate failed verification, which a retry cannot fix. */
function isUntrusted(error: unknown): boolean {
  const { code } = ((error as Error | undefined)?.cause ?? error) as NodeJS.ErrnoException;
  return /CERT|SIGNATURE|SELF_SIGNED/.test(code ?? "");
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
