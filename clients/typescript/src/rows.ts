// Reads of projection rows and stream states.

import type * as api from "./api.js";
import type { Call } from "./call.js";
import type { Cluster } from "./cluster.js";
import { apiPath, send } from "./endpoints.js";
import { readCall, schemasOf } from "./events.js";
import type { Place } from "./history.js";
import { stringify } from "./json.js";
import { invalid } from "./names.js";
import { checkOptions } from "./options.js";
import { type DeletedRows, type FailedRows, Found, FoundRows, type Page, pages } from "./reading.js";

/** Selects the point in time and the consistency of a read of state. */
export interface StateOptions {
  atVersion?: number | undefined;
  atPosition?: Place | undefined;
  atTime?: Date | string | undefined;
  /** Waits until the node has this position. With `local`, pass `last_position` of an append to read your own write. */
  minPosition?: Place | undefined;
  /** Reads the node's own state without consulting the leader, so the result may be stale. */
  local?: boolean | undefined;
  signal?: AbortSignal | undefined;
}

/** Selects rows of a projection. */
export interface RowsOptions extends StateOptions {
  prefix?: string | undefined;
  /** Only keys after this one. Pass `next` of the previous page. */
  after?: string | undefined;
  /** A CEL expression over `key` and `state`, such as `state.total > 100`. */
  where?: string | undefined;
  /** Values that `where` can read as `params`. Use them for user input. */
  params?: Record<string, unknown> | undefined;
  /** Sorts by this index of the projection. It excludes `atPosition` and `atTime`. */
  index?: string | undefined;
  /** Values for leading fields of `index`. `null` selects only the rows in which the field is null or missing. */
  match?: Record<string, IndexValue | null> | undefined;
  /** Limits the first field of `index` that is not in `match`. */
  range?: Record<string, IndexRange> | undefined;
  /** Reverses the order of `index`. */
  descending?: boolean | undefined;
  limit?: number | undefined;
}

type IndexValue = string | number | bigint | boolean | Date;
type IndexRange = { [Bound in "gt" | "gte" | "lt" | "lte"]?: IndexValue | undefined } & { prefix?: string | undefined };

/** A row whose state has the type `S`. */
export type RowOf<S> = Omit<api.Row, "state"> & { state: S };

/** Options of `rowsPage`. */
export interface RowsPageOptions extends RowsOptions {
  /** Also counts the selected rows of all pages. */
  count?: boolean | undefined;
}

/** One page of rows. */
export interface RowsPage<S> {
  rows: RowOf<S>[];
  /** `after` for the next page; undefined on the last page. A short or empty page need not be the last. */
  next: string | undefined;
  /** The position of the read. Without `index`, pass it as `atPosition` to read further pages from the same snapshot. */
  asOf: number;
  generation: number;
  failed: FailedRows | undefined;
  deleted: DeletedRows | undefined;
  /** With the option `count`, the number of selected rows on all pages. */
  count?: number;
  /** There may be more rows than `count`, because the node stops counting at 10,000 rows or after one second. */
  countCapped?: boolean;
  /** A row with the prefix has stopped, so rows may be outdated, or missing from the page and from `count`. */
  hasStoppedRows?: boolean;
}

const stateOptionNames = ["atVersion", "atPosition", "atTime", "minPosition", "local", "signal"] as const;
const rowsOptionNames = [
  ...stateOptionNames,
  "prefix",
  "after",
  "where",
  "params",
  "index",
  "match",
  "range",
  "descending",
  "limit",
] as const;
const rowsPerPage = 500;

/** Implements `Client.row`. */
export async function readRow<S>(
  cluster: Cluster,
  projection: string,
  key: string,
  options: StateOptions & { origins?: boolean },
): Promise<Omit<api.RowState, "state"> & { state: S }> {
  checkOptions("row", options, [...stateOptionNames, "origins"]);
  const path = apiPath("projections", projection, "rows", key);
  const call = stateCall(cluster, path, options, { origins: options.origins || undefined });
  return send(cluster, { ...call, shares: "rows" });
}

/** Implements `Client.rows`. */
export function listRows<S>(cluster: Cluster, projection: string, options: RowsOptions): FoundRows<RowOf<S>> {
  checkOptions("rows", options, rowsOptionNames);
  const { limit = Number.POSITIVE_INFINITY } = options;
  return new FoundRows(async function* (note) {
    let count = 0;
    let first: Page<api.RowPage> | undefined;
    let failed: FailedRows | undefined;
    for await (const page of rowPages(cluster, projection, options)) {
      first ??= page;
      if (!options.index) checkSameRules(projection, first, page);
      failed = failed ? { ...failed, rows: failed.rows + (page.failed?.rows ?? 0) } : page.failed;
      note(page.as_of, first.deleted, failed);
      yield* page.rows.slice(0, limit - count) as RowOf<S>[];
      count += page.rows.length;
      if (count >= limit) return;
    }
    if (!first || !failed || count > 0) return;
    if (options.index) console.warn(`cairn: ${describeFailures(projection, failed)}`);
    else
      await reportFailures(
        cluster,
        projection,
        { ...options, atTime: undefined, atPosition: `${first.as_of}@${first.answer.log}` },
        failed,
      );
  });
}

/** Implements `Client.rowsPage`. */
export async function rowsPage<S>(
  cluster: Cluster,
  projection: string,
  options: RowsPageOptions,
): Promise<RowsPage<S>> {
  checkOptions("rowsPage", options, [...rowsOptionNames, "count"]);
  const page = await send<api.RowPage>(cluster, rowsCall(cluster, projection, options));
  const { rows, next, as_of, generation, failed, deleted, count, count_capped } = page;
  if (failed && rows.length === 0) console.warn(`cairn: ${describeFailures(projection, failed)}`);
  const counted = count === undefined ? {} : { count, countCapped: count_capped ?? false };
  const stopped = page.has_stopped_rows ? { hasStoppedRows: true } : {};
  return { rows: rows as RowOf<S>[], next, asOf: as_of, generation, failed, deleted, ...counted, ...stopped };
}

/** Implements `Client.rowHistory`. */
export function rowHistory(
  cluster: Cluster,
  projection: string,
  key: string,
  options: Pick<StateOptions, "minPosition" | "local" | "signal"> & { after?: Place },
): Found<api.RowHistory["history"][number]> {
  checkOptions("rowHistory", options, ["after", "minPosition", "local", "signal"]);
  const path = apiPath("projections", projection, "rows", key, "history");
  const { minPosition, local, signal } = options;
  const call = (after: Place | undefined) => readCall(cluster, path, { minPosition, local, signal, after }, {});
  return new Found(async function* (note) {
    let first: api.RowHistory | undefined;
    for await (const page of pages<api.RowHistory>(cluster, call(options.after), ({ next }) =>
      next ? call(next) : undefined,
    )) {
      first ??= page;
      checkSameRules(projection, first, page);
      note(page.as_of);
      yield* page.history;
    }
  });
}

/** Implements `Client.streamState`. */
export async function streamState<S>(
  cluster: Cluster,
  stream: string,
  options: StateOptions & { origins?: boolean },
): Promise<Omit<api.StreamState, "state"> & { state: S }> {
  checkOptions("streamState", options, [...stateOptionNames, "origins"]);
  const parameters = { schema: schemasOf(cluster), origins: options.origins || undefined };
  return send(cluster, stateCall(cluster, apiPath("streams", stream, "state"), options, parameters));
}

/** Fetches all pages of rows. Without an index, they are as of the first page, and the caller must compare their generations. */
export function rowPages(
  cluster: Cluster,
  projection: string,
  options: RowsOptions,
): AsyncGenerator<Page<api.RowPage>, void, void> {
  const first = { ...options, limit: Math.min(options.limit ?? rowsPerPage, rowsPerPage) };
  return pages<api.RowPage>(cluster, rowsCall(cluster, projection, first), ({ next, as_of, answer }) => {
    if (next === undefined) return undefined;
    if (options.index)
      return rowsCall(cluster, projection, { ...first, after: next, minPosition: `${as_of}@${answer.log}` });
    // A time in the future would resolve to a different position for each page.
    return rowsCall(cluster, projection, {
      ...first,
      after: next,
      atTime: undefined,
      atPosition: `${as_of}@${answer.log}`,
    });
  });
}

/** Keeps a misspelled field from looking like an empty result: it throws if `where` failed for every row, and otherwise warns. */
async function reportFailures(
  cluster: Cluster,
  projection: string,
  options: RowsOptions,
  failed: FailedRows,
): Promise<void> {
  let total = 0;
  const unfiltered = { ...options, where: undefined, params: undefined, limit: failed.rows + 1 };
  for await (const page of rowPages(cluster, projection, unfiltered)) {
    total += page.rows.length;
    if (total > failed.rows) break;
  }
  if (total <= failed.rows) throw invalid(describeFailures(projection, failed));
  console.warn(`cairn: ${describeFailures(projection, failed)}`);
}

function describeFailures(projection: string, { rows, reason }: FailedRows): string {
  return `where failed for ${rows} rows of projection ${projection}: ${reason}; check the field names, and test optional fields with has()`;
}

type PageSource = Pick<api.RowPage, "generation" | "rules_id">;

function checkSameRules(projection: string, first: PageSource, page: PageSource): void {
  // An erasure changes the generation, but not the rules.
  if (page.generation === first.generation || (page.rules_id && page.rules_id === first.rules_id)) return;
  throw new Error(`projection ${projection} got a new definition during the read: restart the read`);
}

/** Throws for filter values that JSON would drop, such as undefined, because the query would then return unfiltered rows. */
function checkMatch(match: object): void {
  const prototype = match && Object.getPrototypeOf(match);
  // Accept only plain objects, whose prototype has no prototype. This also works for objects from another VM context.
  if (!match || (prototype && Object.getPrototypeOf(prototype)))
    throw invalid('match must be a plain object, such as { status: "open" }');
  for (const [field, value] of Object.entries(match)) {
    const text: string | undefined = stringify(value);
    if (text === undefined || (text === "null" && value !== null))
      throw invalid(`match.${field} is undefined or invalid: pass a string, number, boolean, Date or null`);
  }
}

/** The highest limit of a page that uses a shared connection. Larger pages often exceed a line. */
const maxSharedRows = 100;

function rowsCall(
  cluster: Cluster,
  projection: string,
  { prefix, after, where, params, index, match, range, descending, limit, count, ...options }: RowsPageOptions,
): Call {
  if (match !== undefined) checkMatch(match);
  const call = stateCall(cluster, apiPath("projections", projection, "rows"), options, {
    prefix,
    after,
    where,
    limit,
    index,
    count: count || undefined,
    params: params && stringify(params),
    match: match && stringify(match),
    range: range && stringify(range),
    order: descending ? "desc" : undefined,
  });
  return (limit ?? 0) <= maxSharedRows ? { ...call, shares: "rows" } : call;
}

function stateCall(
  cluster: Cluster,
  path: string,
  { atVersion, atTime, atPosition, minPosition, local, signal }: StateOptions,
  parameters: object,
): Call {
  return readCall(
    cluster,
    path,
    { atPosition, minPosition, local, signal },
    { ...parameters, at_version: atVersion, at_time: atTime },
  );
}
