import { abortable } from "./attempt.js";
import type { Answer, Call, Sender } from "./call.js";
import { problemOf } from "./errors.js";
import { Lines } from "./lines.js";
import { BadResponse, Refusal } from "./refusal.js";

/** A response line of POST /v1/reads. */
interface ReadLine {
  status: number;
  position?: number;
  applied?: number;
  log?: string;
  body?: unknown;
}

/** The number of reads that are sent as separate requests before a shared connection is opened. */
const manyReads = 100;
/** The maximum URL length of a read on the shared connection. Longer ones are sent as separate requests. */
const longestPath = 2 << 10;
/** The number of reads that bypass the connection after a page was too large for it. */
const aloneAfterRedirect = 8;
/** Milliseconds until a connection that did not work is tried again. */
const tryAgain = 30_000;
/** The slowest acceptable test read on a new connection, in milliseconds. It detects HAProxy's default delay of 200 per line. */
const probeDelay = 190;

/** Multiplexes reads of streams and rows over one connection. Each read is as consistent as a separate request. */
export class SharedReads {
  readonly #cluster: Sender;
  #lines: Lines<ReadLine> | undefined;
  /** The last connection on which a test read was fast enough. */
  #probed: Lines<ReadLine> | undefined;
  /** The last connection whose node serves only streams on it, as those up to release 0.8 do. */
  #withoutRows: Lines<ReadLine> | undefined;
  #alone = 0;
  #redirected = 0;
  /** By node, the time until which reads are not shared. */
  readonly #unshared = new Map<string, number>();

  constructor(cluster: Sender) {
    this.#cluster = cluster;
  }

  /** Returns the response, or undefined if the read must be sent as a separate request. */
  async read(node: string, { path, signal, shares }: Call, log: string): Promise<Answer | undefined> {
    if (shares !== "tail" && this.#redirected > 0) {
      this.#redirected--;
      return undefined;
    }
    const lines = this.#connection(node, log);
    if (!lines || path.length > longestPath) return undefined;
    if (shares === "rows" && lines === this.#withoutRows) return undefined;
    const begun = Date.now();
    let line: ReadLine;
    try {
      line = await abortable(lines.send(JSON.stringify({ target: path })), signal);
    } catch (cause) {
      signal?.throwIfAborted();
      // A node or a proxy may close the connection at any time, so only a timeout counts as a failed attempt.
      if (Date.now() - begun < this.#cluster.settings.attemptTimeout) return undefined;
      this.#avoid(lines);
      throw new BadResponse(`${node} did not respond to a read in time`, { cause });
    }
    const { status, position = 0, applied = 0, body } = line;
    if (status === 303 && shares !== "tail") this.#redirected += aloneAfterRedirect;
    const problem = status === 200 ? undefined : problemOf(body, { node, log: line.log ?? "", position });
    if (status !== 200 && (!problem || problem.code === "overloaded")) return undefined; // resend separately, to get a Retry-After header
    if (shares === "rows" && problem?.document.detail?.startsWith("target:")) {
      this.#withoutRows = lines;
      return undefined;
    }
    if (problem?.code === "timeout") lines.retire(); // a new connection may reach a healthy node
    const refusal = problem && new Refusal(problem);
    return { node, text: "", body, log: line.log ?? "", position, applied, leader: undefined, refusal };
  }

  /** Returns the open connection. If there is none and there are enough reads, it opens one in the background. */
  #connection(node: string, log: string): Lines<ReadLine> | undefined {
    const lines = this.#lines;
    if (lines && !lines.over && lines.node === node && lines.log === log)
      return lines.usable && lines === this.#probed ? lines : undefined;
    const { transport, settings, history } = this.#cluster;
    // A token callback rules out sharing, because a connection authenticates only once and the token may differ for each read.
    if (!transport.exchange || typeof settings.token !== "string" || log !== history.newest) return undefined;
    if (++this.#alone <= manyReads || Date.now() < (this.#unshared.get(node) ?? 0)) return undefined;
    this.close();
    const next = new Lines<ReadLine>(this.#cluster, node, "reads");
    this.#lines = next;
    const avoid = () => this.#avoid(next);
    next.run(() => void this.#probe(next).catch(avoid)).catch(avoid);
    return undefined;
  }

  /** Tests a new connection with a dummy read, because nginx passes on the headers and then stops forwarding the request body. */
  async #probe(lines: Lines<ReadLine>): Promise<void> {
    for (let tries = 0; tries < 3 && lines.usable; tries++) {
      const begun = Date.now();
      await lines.send('{"target":""}', true);
      if (Date.now() - begun < probeDelay && lines.usable) {
        this.#probed = lines;
        return;
      }
    }
    this.#avoid(lines);
  }

  #avoid(lines: Lines<ReadLine>): void {
    this.#unshared.set(lines.node, Date.now() + tryAgain);
    lines.retire();
  }

  /** Closes the connection once its reads have completed. */
  close(): void {
    this.#alone = 0;
    this.#lines?.retire();
  }
}
