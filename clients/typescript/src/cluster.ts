import type * as api from "./api.js";
import { Attempt, abortable } from "./attempt.js";
import type { Answer, Call, Settings } from "./call.js";
import { LogChanged, Unauthenticated } from "./errors.js";
import { History } from "./history.js";
import { parse } from "./json.js";
import { checkedHeader, checkNames } from "./names.js";
import { Nodes } from "./nodes.js";
import { BadResponse, OtherLog, Refusal, refusalOf } from "./refusal.js";
import { messageOf, Retries } from "./retries.js";
import { SharedReads } from "./sharedreads.js";
import type { Request, Response, Transport } from "./transport.js";
import type { Turns } from "./turns.js";

/**
 * How many bytes of a request a healthy connection transfers in a millisecond. The time limit grows
 * by it.
 */
const uploadRate = 256;

/** The cluster as the client sees it: its nodes, its log, and how requests reach it. */
export class Cluster {
  readonly settings: Settings;
  readonly nodes: Nodes;
  readonly history: History = new History((node) => this.#state(node));
  readonly transport: Transport;
  readonly turns: Turns = new Map();
  readonly reads: SharedReads = new SharedReads(this);
  /** Distinguishes clients in the cache of an aggregate. */
  readonly id: string = crypto.getRandomValues(new Uint32Array(3)).join();
  /** The projections that decisions have used, by name and log. */
  readonly projections: Map<string, api.Projection> = new Map();
  /** Decisions read linearizably until this time, because a local read would probably be wasted. */
  localAfter = 0;

  constructor(settings: Settings, transport: Transport) {
    this.settings = settings;
    this.transport = transport;
    this.nodes = new Nodes(settings.nodes, settings.fixed);
  }

  /**
   * Sends a request until a node serves it. It is a problem if a node refuses it. `first` is the
   * error of an attempt that was made already, if there was one.
   */
  async request(call: Call, first?: { node: string; error: unknown }): Promise<Answer> {
    checkNames(call.path);
    this.tend();
    const log = this.history.logFor(call.place ?? { position: 0, log: "" }, call.write ?? false);
    const retries = new Retries(this, call);
    let failed = first;
    for (;;) {
      const node = retries.next(failed?.node);
      try {
        if (failed) throw failed.error;
        const answer = await this.attempt(node, call, log);
        this.history.see(answer.log, answer.position);
        return answer;
      } catch (error) {
        failed = undefined;
        await retries.again(error);
      }
    }
  }

  /** Sends a request to one node, and checks which log its response is about. */
  async attempt(node: string, call: Call, log: string): Promise<Answer> {
    const answer = (call.shares && (await this.reads.read(node, call, log))) || (await this.#exchange(node, call, log));
    const { refusal } = answer;
    await this.meet(node, answer.log || refusal?.problem.log, log, refusal === undefined && call.write);
    if (refusal) throw refusal;
    this.nodes.answered(node, answer.leader);
    return answer;
  }

  /**
   * Compares the log of a response with the known one. `written`: the node did a change in this
   * log.
   */
  async meet(node: string, log: string | undefined, named: string, written = false): Promise<void> {
    try {
      await this.history.meet(node, log, named);
    } catch (error) {
      if (error instanceof LogChanged) throw new OtherLog(error, written);
      throw new BadResponse(`${node} did not report the ancestors of its log: ${messageOf(error)}`, { cause: error });
    }
  }

  /**
   * Sends a request to one node, and reads the response. The process does not wait for one in the
   * background.
   */
  async #exchange(node: string, call: Call, log = "", background = false): Promise<Answer> {
    const limit = call.limit ?? this.settings.attemptTimeout;
    const headers = await this.headers(log, call); // the node's time has not begun yet
    const attempt = new Attempt(node, limit + (call.body?.length ?? 0) / uploadRate, call.signal);
    const { method = "GET", path, body } = call;
    try {
      const response = await this.open(node, {
        method,
        path,
        headers,
        body,
        signal: attempt.signal,
        background,
      });
      const text = await textOf(response, () => attempt.expect(limit));
      attempt.done();
      const rewritten = response.header("cairn-rewritten");
      return {
        node,
        text,
        log: response.header("cairn-log") ?? "",
        position: Number(response.header("cairn-position") ?? 0),
        rewritten: rewritten === undefined ? undefined : Number(rewritten),
        systemVersions: response.header("cairn-system-versions"),
        leader: response.header("cairn-leader"),
        refusal: response.status >= 300 ? refusalOf(node, response, text) : undefined,
      };
    } catch (error) {
      // The transport has its own error for a request that was broken off.
      if (attempt.signal.aborted) throw attempt.signal.reason;
      attempt.breakOff(error);
      throw error;
    }
  }

  /** Sends a request whose response has no end. The caller must have checked the log. */
  async open(node: string, request: Request): Promise<Response> {
    const name = Math.random().toString(36).slice(2);
    const response = await this.transport.send(node, {
      ...request,
      headers: { ...request.headers, "cairn-request": name },
    });
    // A broken proxy may send the response to another request.
    const other = response.header("cairn-request");
    if (other !== undefined && other !== name) throw new BadResponse(`${node} sent the response to another request`);
    return response;
  }

  /** The header of a request that names a log; "" = none. */
  async headers(log: string, call: Pick<Call, "body" | "headers" | "signal">): Promise<Record<string, string>> {
    const given = this.settings.token;
    const token = typeof given === "function" ? await abortable(tokenFrom(given), call.signal) : given;
    const headers: Record<string, string> = { ...call.headers };
    if (call.body !== undefined) headers["content-type"] ??= "application/json";
    if (token) headers["authorization"] = `Bearer ${token}`;
    if (log) headers["cairn-log"] = log;
    for (const [name, value] of Object.entries(headers)) headers[name] = checkedHeader(name, value);
    return headers;
  }

  /** Keeps what is known of the nodes current, beside the calls. No call waits for it. */
  tend(): void {
    for (const node of this.nodes.due()) {
      this.#state(node).catch(() => this.nodes.failed(node));
    }
  }

  /** Asks a node for the state of the cluster. */
  async #state(node: string): Promise<api.Cluster> {
    const limit = Math.min(this.settings.attemptTimeout, 2_000);
    const answer = await this.#exchange(node, { path: "/v1/cluster", limit }, "", true);
    if (answer.refusal) throw answer.refusal;
    const state = parse(answer.text) as api.Cluster;
    this.nodes.answered(node);
    this.nodes.learn(state);
    return state;
  }
}

/** Returns what the program's function gives. Its failure is a refusal, because other errors blame the node. */
async function tokenFrom(source: () => string | Promise<string>): Promise<string> {
  try {
    const token: unknown = await source();
    if (typeof token !== "string") throw new TypeError(`it returned ${typeof token}, not a string`);
    return token.trim();
  } catch (cause) {
    const detail = `the token callback failed: ${messageOf(cause)}`;
    const document = { type: "urn:cairn:error:unauthenticated", title: "No token", status: 401, detail } as const;
    throw new Refusal(Object.assign(new Unauthenticated(document), { cause }));
  }
}

/** Reads a body to its end. It calls `arrived` after each piece. */
async function textOf(response: Response, arrived: () => void): Promise<string> {
  if (response.text) return response.text(arrived);
  let text = "";
  for await (const piece of response.pieces) {
    text += piece;
    arrived();
  }
  return text;
}
