import type * as api from "./api.js";
import { Attempt, startTimer, unref } from "./attempt.js";
import type { Sender } from "./call.js";
import { problemOf } from "./errors.js";
import { parse } from "./json.js";
import { BadResponse, Broken, Refusal, refusalOf } from "./refusal.js";
import type { Exchange } from "./transport.js";

/** An append or read that was sent as one NDJSON line, and that waits for its response. */
interface Waiting<T> {
  readonly since: number;
  readonly resolve: (answer: T) => void;
  readonly reject: (error: unknown) => void;
}

/** Milliseconds after which an idle connection is closed. */
const idleFor = 10_000;

/** The timeout for response headers, in milliseconds. It detects a proxy that buffers the whole request. */
const beginsWithin = 1_000;

/**
 * A long-lived NDJSON request that multiplexes a client's appends or reads, one per line. The node responds to the
 * lines in any order. This costs both sides much less than separate requests.
 */
export class Lines<T = api.Appended> {
  readonly node: string;
  /** The ID of the event log that this connection's positions and stream versions refer to. A restore changes that ID. */
  readonly log: string;
  /** True while the connection is open and accepts further appends or reads. */
  usable = false;
  over = false;
  readonly #cluster: Sender;
  readonly #reads: boolean;
  readonly #attempt: Attempt;
  readonly #waiting = new Map<number, Waiting<T>>();
  #exchange: Exchange | undefined;
  #last = 0;
  #out = "";
  #heard = 0;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #retired = false;

  constructor(cluster: Sender, node: string, carries: "appends" | "reads" = "appends") {
    this.#reads = carries === "reads";
    this.#cluster = cluster;
    this.node = node;
    this.log = cluster.history.newest;
    this.#attempt = new Attempt(node, 2 * cluster.settings.attemptTimeout);
  }

  /** Opens the connection, and reads responses until it closes. It throws only if opening fails. */
  async run(onOpen?: () => void): Promise<void> {
    try {
      const exchange = await this.#open();
      this.#exchange = exchange;
      this.usable = !this.#retired;
      this.#rest();
      onOpen?.();
      await this.#receive(exchange);
      this.#end(new BadResponse(`${this.node} ended the connection`));
    } catch (error) {
      const opened = this.#exchange !== undefined;
      this.#end(this.#attempt.signal.aborted ? this.#attempt.signal.reason : error);
      if (!opened) throw error;
    }
  }

  async #open(): Promise<Exchange> {
    const { transport, settings } = this.#cluster;
    const limits = await this.#cluster.attempt(
      this.node,
      { path: "/v1/limits", limit: settings.attemptTimeout },
      this.log,
    );
    const { request, read_line } = parse(limits.text) as { request?: number; read_line?: number };
    if (!(this.#reads ? read_line : request) || !transport.exchange) throw new BadResponse(`${this.node} is too old`);
    const path = this.#reads ? "/v1/reads" : "/v1/append?on_error=continue";
    const headers = await this.#cluster.headers(this.log, { path, signal: this.#attempt.signal });
    headers["content-type"] = "application/x-ndjson";
    this.#attempt.expect(beginsWithin);
    const exchange = await transport.exchange(this.node, {
      method: "POST",
      path,
      headers,
      signal: this.#attempt.signal,
    });
    if (exchange.status !== 200) throw refusalOf(this.node, exchange, "");
    if (this.log && exchange.header("cairn-log") !== this.log) throw new BadResponse(`${this.node} has another log`);
    this.#attempt.rest();
    return exchange;
  }

  /** Sends a JSON object and waits for the response. A `background` line does not keep the process alive. */
  send(body: string, background = false): Promise<T> {
    return new Promise((resolve, reject) => {
      const number = ++this.#last;
      this.#waiting.set(number, { since: Date.now(), resolve, reject });
      if (this.#waiting.size === 1) {
        this.#exchange?.hold(!background);
        this.#check(this.#cluster.settings.attemptTimeout);
      }
      if (!this.#out) setImmediate(() => this.#flush()); // coalesces concurrent lines into one write
      this.#out += `{"request":${number},${body.slice(1)}\n`;
    });
  }

  #flush(): void {
    const out = this.#out;
    this.#out = "";
    if (!this.over) this.#exchange?.write(out);
  }

  async #receive(exchange: Exchange): Promise<void> {
    let rest = "";
    for await (const piece of exchange.pieces) {
      const lines = (rest + piece).split("\n");
      rest = lines.pop() ?? "";
      this.#heard = Date.now();
      for (const line of lines) this.#answer(parse(line) as api.Problem & api.Appended & { leader?: string });
    }
  }

  #answer(answer: api.Problem & api.Appended & { leader?: string }): void {
    const waiting = typeof answer.request === "number" ? this.#take(answer.request) : undefined;
    if (answer.leader) this.#cluster.nodes.answered(this.node, answer.leader);
    const problem = problemOf(answer, { node: this.node, log: this.log, position: answer.position ?? 0 });
    if (problem?.code === "timeout") this.retire(); // behind a load balancer, a new connection may reach a healthy node
    if (problem) waiting?.reject(new Refusal(problem));
    else waiting?.resolve(answer as T);
  }

  #take(number: number): Waiting<T> | undefined {
    const waiting = this.#waiting.get(number);
    if (this.#waiting.delete(number) && this.#waiting.size === 0) this.#rest();
    return waiting;
  }

  /** Marks the connection as idle, which lets the process exit and schedules the close. */
  #rest(): void {
    this.#exchange?.hold(false);
    clearTimeout(this.#timer);
    if (this.#retired) this.#attempt.breakOff(new Broken("no append uses this connection any more"));
    this.#timer = setTimeout(() => this.retire(), idleFor);
    unref(this.#timer);
  }

  /** Schedules a timeout check of the oldest pending line. */
  #check(after: number): void {
    clearTimeout(this.#timer);
    this.#timer = startTimer(() => {
      const limit = this.#cluster.settings.attemptTimeout;
      for (const [number, { since, reject }] of this.#waiting) {
        const left = since + limit - Date.now();
        if (left > 0) return this.#check(left);
        const silent = new BadResponse(`${this.node} did not respond within ${limit} ms`);
        if (this.#heard < since) return this.#attempt.breakOff(silent); // the whole connection is silent
        this.#take(number);
        reject(silent);
      }
    }, after);
    if (this.#reads) unref(this.#timer); // the connection already keeps the process alive, unless the read is a background probe
  }

  /** Stops accepting lines, and closes the connection once the pending ones have completed. */
  retire(): void {
    this.usable = false;
    this.#retired = true;
    if (this.#waiting.size === 0) this.#attempt.breakOff(new Broken("no append uses this connection any more"));
  }

  #end(error: unknown): void {
    this.usable = false;
    this.over = true;
    clearTimeout(this.#timer);
    this.#attempt.breakOff(error);
    if (this.#waiting.size > 0 && !this.#reads) this.#cluster.nodes.failed(this.node);
    for (const { reject } of this.#waiting.values())
      reject(new Broken(`${this.node}: the connection broke`, { cause: error }));
    this.#waiting.clear();
  }
}
