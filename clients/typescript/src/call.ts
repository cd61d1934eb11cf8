// Requests and responses, independent of the node that serves them.
import type { Problem } from "./errors.js";
import type { History, Parted } from "./history.js";
import type { Nodes } from "./nodes.js";
import type { PinnedTypes } from "./pinned.js";
import type { Refusal } from "./refusal.js";
import type { Transport } from "./transport.js";

/** A request to the cluster, which is retried on other nodes until one serves it. */
export interface Call {
  readonly method?: string;
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | undefined;
  /** The highest log position that the request refers to. It is used to detect that a restore has lost that position. */
  readonly place?: Parted;
  /** A write prefers the leader, and a failed attempt can leave its outcome unknown. */
  readonly write?: boolean;
  /** The request is not idempotent, so it is not retried if an attempt may have succeeded. */
  readonly once?: boolean;
  /** The request is retried without a time limit. */
  readonly endless?: boolean;
  /** The IDs of the appended events. */
  readonly ids?: readonly string[];
  /** How long a node may stay silent, in milliseconds. */
  readonly limit?: number | undefined;
  /** Set if the request reads a stream from its start or from a later version, or rows. Such reads may share a connection. */
  readonly shares?: "start" | "tail" | "rows" | undefined;
  /** The read keeps its consistency even if the client has session reads. */
  readonly outsideSession?: boolean;
  /** The read waits for the history's floor, so a node that lacks that position must say so instead of waiting. */
  readonly awaitsFloor?: boolean;
  /** A 404 response is returned instead of thrown, because the caller needs its headers. */
  readonly mayBeMissing?: boolean;
  /** Reports whether a rejection proves that no earlier attempt can still commit. Default: the opposite of `mayHoldLater`. */
  readonly isConclusive?: ((problem: Problem) => boolean) | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** Matches the paths of the POST requests whose retries are recognized by event IDs or fencing tokens. */
const selfIdentified = /^[^?]*\/(append|events|lease|settle|report)(\?|$)/;

/** Reports whether a call is a write whose retries, or copies by a proxy, a node cannot recognize without a key. */
export function needsKey(call: Call): boolean {
  if (!call.write || call.headers?.["idempotency-key"]) return false;
  return call.method !== "POST" || !selfIdentified.test(call.path);
}

/** Returns an attempt of a call with a key. A first attempt that changes nothing needs no record in the log. */
export function withKey(call: Call, key: string, isFirst: boolean): Call {
  const headers = { ...call.headers, "idempotency-key": key, ...(isFirst && { "cairn-first-attempt": "true" }) };
  return { ...call, headers };
}

/** A complete response. */
export interface Answer {
  readonly node: string;
  readonly text: string;
  readonly log: string;
  /** The position at which the node served the request, or 0 if it reported none. */
  readonly position: number;
  /** The position up to which the response may reflect erasures and deletions, or 0 if that is `position`. */
  readonly applied: number;
  readonly leader: string | undefined;
  readonly refusal: Refusal | undefined;
  /** The parsed body, which replaces `text` on a shared connection. */
  readonly body?: unknown;
  /**
   * The headers Cairn-Rewritten and Cairn-System-Versions, which reveal erasures, deletions and schema changes. Decisions
   * use them before cluster version 9.
   */
  readonly rewritten?: number | undefined;
  readonly systemVersions?: string | undefined;
}

/** The client's options, with defaults applied. Times are in milliseconds. */
export interface Settings {
  readonly nodes: readonly string[];
  readonly fixed: boolean;
  readonly sessionReads: boolean;
  readonly recordDecisions: boolean;
  readonly token: string | (() => string | Promise<string>);
  readonly schemas: Readonly<Record<string, number>>;
  readonly pinned: PinnedTypes;
  readonly attemptTimeout: number;
  readonly retryFor: number;
}

/** The part of `Cluster` that retries and shared connections use. */
export interface Sender {
  readonly settings: Settings;
  readonly nodes: Nodes;
  readonly history: History;
  readonly transport: Transport;
  attempt(node: string, call: Call, log: string): Promise<Answer>;
  headers(log: string, call: Partial<Call>): Promise<Record<string, string>>;
}
