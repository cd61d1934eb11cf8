import type * as api from "./api.js";
import { Attempt, abortable } from "./attempt.js";
import { type CheckpointStore, Progress } from "./checkpoint.js";
import type { Cluster } from "./cluster.js";
import { problemOf } from "./errors.js";
import {
  type AnyEvent,
  type Filter,
  filterNames,
  filterOf,
  queryOf,
  type Recorded,
  schemasOf,
  streamPath,
} from "./events.js";
import { type Followers, followersOf } from "./followers.js";
import { type Parted, type Place, part } from "./history.js";
import { parse, stringify } from "./json.js";
import { checkNames } from "./names.js";
import { checkOptions } from "./options.js";
import { Outage } from "./outage.js";
import { withQuery } from "./reading.js";
import { BadResponse, Refusal, refusalOf } from "./refusal.js";
import { Retries } from "./retries.js";

/** Options of `follow`. */
export interface FollowOptions extends Filter {
  /** Subscribes to one stream, which need not exist yet. It cannot be combined with another filter. */
  stream?: string | undefined;
  /** Only events that match this query, as in `query`. It cannot be combined with another filter. */
  query?: readonly api.QueryItem[] | api.Query | undefined;
  /** Starts at this version of `stream`, such as `version + 1` of an earlier read. */
  from?: number | undefined;
  /** Starts after this position. Default: at the first event. */
  after?: Place | undefined;
  /**
   * Saves progress and resumes from it: a file name, a localStorage key in browsers, or your own store. An event counts
   * as processed when the loop requests the next, so events can be redelivered after `break`, an exception or a crash.
   */
  checkpoint?: string | CheckpointStore | undefined;
  /** Aborting it makes the loop throw the signal's reason. */
  signal?: AbortSignal | undefined;
  /** Called when the connection is lost, before the next node is tried. By default, outages over 10 s are logged. */
  interrupted?: ((error: unknown) => void) | undefined;
  /** Yields events as stored, without upcasting. */
  raw?: boolean | undefined;
}

/** The inactivity timeout in milliseconds. Nodes send a heartbeat every 10 seconds. */
const silence = 25_000;

type Line = Recorded & { caught_up?: { position: number }; heartbeat?: { position: number }; problem?: unknown };

/** The abort reason when a web page releases a connection, because it is hidden or has other subscriptions. */
const released = new Error("the page needs the connection");

/** In a page with several subscriptions, one that is catching up releases its connection after this many milliseconds. */
const turn = 250;

/** The events of one chunk, and the position up to which the subscription is complete. */
interface Arrived {
  readonly events: readonly Recorded[];
  readonly position: number;
  readonly caughtUp: boolean;
  /** The error with which the node ended the response after these events. */
  readonly refusal: Refusal | undefined;
}

/** Yields each event once and in order, reconnecting as needed. */
export async function* follow<E extends AnyEvent>(
  cluster: Cluster,
  options: FollowOptions,
  store?: CheckpointStore,
): AsyncGenerator<Recorded<E>, never, void> {
  checkOptions("follow", options, [
    ...filterNames,
    "stream",
    "query",
    "from",
    "after",
    "checkpoint",
    "signal",
    "interrupted",
    "raw",
  ]);
  const progress = store && new Progress(store);
  const subscription = new Subscription(cluster, options, part((await progress?.load()) ?? options.after));
  try {
    // The start is saved first. Otherwise a subscriber that starts from the current position would skip events after a restart.
    await progress?.save(subscription.reached);
    for (;;) {
      const { events, position } = await subscription.next();
      await progress?.save(subscription.reached); // a checkpoint needs the log ID, which may be unknown before the first response
      for (const event of events) {
        cluster.history.raiseFloor({ position: event.position, log: subscription.reached.log }); // the loop body may read
        yield event as Recorded<E>;
        subscription.reach(event.position); // the consumer has asked for the next event, so this one is processed
        await progress?.reach(subscription.reached);
      }
      subscription.reach(position);
      await progress?.save(subscription.reached);
    }
  } finally {
    await subscription.close();
    await progress?.save(subscription.reached);
  }
}

/** Receives events, and fails over between nodes. */
class Subscription {
  /** The application has processed all events up to this position. */
  reached: Parted;
  readonly #cluster: Cluster;
  readonly #options: FollowOptions;
  readonly #path: string;
  /** The request body, if the subscription has a query. */
  readonly #body: string | undefined;
  readonly #outage: Outage;
  #retries: Retries;
  #connection: AsyncGenerator<Arrived, void, void> | undefined;
  #attempt: Attempt | undefined;
  readonly #followers: Followers | undefined;
  /** True if the subscription has caught up and closed its connection, to leave it to others in the same web page. */
  #waits = false;

  constructor(cluster: Cluster, options: FollowOptions, from: Parted) {
    this.#cluster = cluster;
    this.#options = options;
    this.reached = from;
    this.#outage = new Outage("a subscription", options.interrupted);
    const parameters = { follow: true, raw: options.raw || undefined, schema: schemasOf(cluster, options.raw) };
    if (options.query && [...filterNames, "stream" as const].some((name) => options[name] !== undefined))
      throw new TypeError("follow: a query cannot be combined with another filter");
    const query = options.query && queryOf(options.query);
    cluster.settings.pinned.checkQuery(query);
    this.#body = query && stringify({ query });
    const acrossStreams = options.query ? "/v1/query" : "/v1/events";
    const path = options.stream === undefined ? acrossStreams : `${streamPath(options.stream)}/events`;
    checkNames(path);
    this.#path = withQuery(path, { ...parameters, from: options.from, ...filterOf(cluster, options) });
    this.#retries = this.#newRetries();
    this.#followers = followersOf(cluster);
    this.#followers?.join(this.#release);
  }

  readonly #release = (): void => this.#attempt?.breakOff(released);

  #newRetries(): Retries {
    return new Retries(this.#cluster, { path: this.#path, endless: true, signal: this.#options.signal });
  }

  reach(position: number): void {
    if (position <= this.reached.position) return;
    this.reached = { position, log: this.reached.log };
    this.#cluster.history.see(this.reached.log, position);
  }

  async next(): Promise<Arrived> {
    for (;;) {
      this.#connection ??= this.#connect();
      try {
        const { value } = await this.#connection.next();
        if (value) {
          this.#retries = this.#newRetries();
          this.#outage.recovered();
          return value;
        }
        throw new BadResponse("the node closed the stream");
      } catch (error) {
        this.#connection = undefined;
        if (error === released) continue;
        await this.#retries.again(error);
        this.#outage.failed(error);
      }
    }
  }

  async close(): Promise<void> {
    this.#followers?.leave(this.#release);
    await this.#connection?.return();
  }

  /** In a browser, waits until the page is visible and there may be new events. */
  async #needed(): Promise<void> {
    if (this.#waits) await this.#followers?.growth(this.#cluster, this.#path, this.reached.position, this.#body);
    this.#waits = false;
    await this.#cluster.transport.visible?.(this.#release);
  }

  /** Receives events from one node, until the connection breaks. */
  async *#connect(): AsyncGenerator<Arrived, void, void> {
    const { history, nodes, settings } = this.#cluster;
    await abortable(this.#needed(), this.#options.signal);
    this.#cluster.tend();
    const log = history.logFor(this.reached, false);
    const node = this.#retries.next();
    const attempt = new Attempt(node, settings.attemptTimeout, this.#options.signal);
    const { position } = this.reached;
    this.#attempt = attempt;
    try {
      attempt.rest();
      if (this.#followers) await abortable(this.#followers.open(attempt.signal), attempt.signal);
      const headers = await this.#cluster.headers(log, { body: this.#body, signal: attempt.signal });
      attempt.expect(settings.attemptTimeout);
      if (position > 0) headers["last-event-id"] = `${position}${this.reached.log && `@${this.reached.log}`}`;
      const response = await this.#cluster.open(node, {
        method: this.#body ? "POST" : "GET",
        body: this.#body,
        path: this.#path,
        headers,
        signal: attempt.signal,
      });
      if (response.status !== 200) {
        let text = "";
        for await (const piece of response.pieces) text += piece;
        throw refusalOf(node, response, text);
      }
      await this.#cluster.meet(node, response.header("cairn-log"), log);
      await history.check(node, response.header("cairn-log") ?? "", this.reached);
      this.reached = { position, log: response.header("cairn-log") ?? log };
      nodes.answered(node);
      attempt.expect(silence);
      const end = Date.now() + turn;
      let rest = "";
      for await (const piece of response.pieces) {
        attempt.rest();
        const lines = (rest + piece).split("\n");
        rest = lines.pop() ?? "";
        const arrived = this.#arrived(lines);
        if (this.#followers?.several) {
          const left = end - Date.now();
          const further = arrived.position > position;
          this.#waits = arrived.caughtUp;
          if (arrived.caughtUp || (further && left <= 0)) attempt.breakOff(released);
          else if (further) attempt.expect(left, released); // a slow consumer must not hold the connection
        }
        yield arrived;
        attempt.signal.throwIfAborted();
        if (arrived.refusal) throw arrived.refusal;
        attempt.expect(silence);
      }
    } catch (error) {
      throw attempt.signal.aborted ? attempt.signal.reason : error;
    } finally {
      attempt.breakOff(new BadResponse("the loop has ended"));
    }
  }

  #arrived(lines: readonly string[]): Arrived {
    const events: Recorded[] = [];
    let position = this.reached.position;
    let caughtUp = false;
    let refusal: Refusal | undefined;
    for (const text of lines) {
      const line = parse(text) as Line;
      const problem = problemOf(line.problem);
      if (problem) {
        refusal = new Refusal(problem);
        if (events.length === 0) throw refusal; // no progress, so the backoff must not be reset
        break;
      }
      caughtUp ||= line.caught_up !== undefined;
      const at = line.position ?? line.caught_up?.position ?? line.heartbeat?.position ?? 0;
      if (at <= position) continue;
      position = at;
      if (line.position !== undefined) events.push(line);
    }
    return { events, position, caughtUp, refusal };
  }
}
