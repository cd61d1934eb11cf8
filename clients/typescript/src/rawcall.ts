import type { Call } from "./call.js";
import type { Cluster } from "./cluster.js";
import { writeTimeout } from "./endpoints.js";
import { stringify } from "./json.js";
import { checkOptions } from "./options.js";
import { milliseconds } from "./settling.js";

/** Matches the changes to the cluster's size and members, whose late attempts no key can stop. */
const ignoresKey = /^\/v1\/cluster\/(size|members\/)/;

/** Options of `request`. */
export interface RequestOptions {
  /**
   * How long a node may stay silent in one attempt, in milliseconds. Default: `attemptTimeout` for a GET and 35 s for other
   * methods, plus the `wait`, `timeout` and `during` parameters of the URL.
   */
  timeout?: number | undefined;
  headers?: Readonly<Record<string, string>> | undefined;
  signal?: AbortSignal | undefined;
}

/** Returns the call for a request that the application has composed itself. */
export function rawCall(cluster: Cluster, method: string, path: string, body: unknown, options: RequestOptions): Call {
  checkOptions("request", options, ["timeout", "headers", "signal"]);
  const headers = Object.fromEntries(
    Object.entries(options.headers ?? {}).map(([name, value]) => [name.toLowerCase(), value]),
  );
  const write = method !== "GET";
  const query = new URLSearchParams(/\?.*/s.exec(path)?.[0]);
  let limit = write ? writeTimeout : cluster.settings.attemptTimeout;
  for (const name of ["wait", "timeout", "during"]) limit += milliseconds(query.get(name) ?? "") || 0;
  return {
    method,
    path,
    headers,
    write,
    outsideSession: true,
    once: (method === "POST" && !headers["idempotency-key"]) || (write && ignoresKey.test(path)),
    limit: options.timeout ?? limit,
    signal: options.signal,
    ...(body !== undefined && { body: stringify(body) }),
  };
}
