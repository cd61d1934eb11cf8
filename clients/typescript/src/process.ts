import { mayStillSucceed } from "./answers.js";
import type * as api from "./api.js";
import { pause } from "./attempt.js";
import type { Cluster } from "./cluster.js";
import { Forbidden, InvalidRequest, NotFound } from "./errors.js";
import { type AnyEvent, type NewEvent, type Recorded, schemasOf } from "./events.js";
import { complete } from "./ids.js";
import { parse, stringify } from "./json.js";
import { checkOptions } from "./options.js";
import type { Process } from "./processapi.js";
import { evaluateIn } from "./processdecide.js";
import { Run, type Worker } from "./processrun.js";
import { Ways } from "./processways.js";
import { withQuery } from "./reading.js";
import { type Delivery, noteSettled, Park } from "./settling.js";
import { currentTrace } from "./trace.js";
import { newId } from "./uuid.js";
import { type Handler, type WorkOptions, workerOptionNames } from "./work.js";

// A worker runs the function and reports each step or wait that it reaches. The node decides the next action: see
// feature/process/DESIGN.md.

export interface ProcessOptions<B extends AnyEvent = AnyEvent, H extends AnyEvent = AnyEvent>
  extends Omit<WorkOptions<B | H>, "erased" | "inheritTags"> {
  /** The prefix of the tags that identify processes: `order` for `order:7`. Each tag runs only once. */
  key: string;
  /** The event type that starts a process. */
  begins: B["type"];
  /** The event types that a process can wait for. Keep a type here even after removing the last wait for it. */
  hears?: readonly H["type"][];
  /**
   * States that every `Date` deadline is absolute, so that no deployment moves it. Use it in new workflows, and write relative
   * deadlines as durations. It is off by default, because existing workflows compute relative deadlines from `now`.
   */
  absoluteDates?: boolean;
  /**
   * Requires the function to replay all recorded steps and waits before it does anything new. Otherwise the workflow is retried for
   * an hour, so that a worker with matching code can continue it, and is then parked. Declare changes with `fromNowOn` or `removed`.
   * Use it in all new workflows. It requires cluster version 11.
   */
  strict?: boolean;
  /**
   * What the function may skip in recorded histories, even if an awaited event has arrived: steps and compensations by type, and
   * waits and `fromNowOn` markers by name. It requires cluster version 11.
   */
  removed?: readonly string[];
}

/** The methods of the client that processes use. */
interface Client {
  group(name: string): Promise<api.Group>;
  request(method: "PUT", path: string, body: unknown): Promise<unknown>;
  work<E extends AnyEvent>(group: string, handle: Handler<E>, options: WorkOptions<E>): Promise<never>;
}

const pathOf = (name: string) => `/v1/processes/${encodeURIComponent(name)}`;

/** Creates or updates the consumer group that delivers the events of the processes. */
export async function define<B extends AnyEvent, H extends AnyEvent>(
  cairn: Client,
  cluster: Cluster,
  name: string,
  options: ProcessOptions<B, H>,
): Promise<void> {
  const definition = definitionOf(name, options);
  cluster.settings.pinned.check([definition.begins, ...(definition.hears ?? [])]);
  const before = await cairn.group(name).catch((error: unknown) => {
    // This lookup is optional. If a required permission is missing, the request that defines the process fails instead.
    if (error instanceof NotFound || error instanceof Forbidden) return undefined;
    throw error;
  });
  await cairn.request("PUT", pathOf(name), definition).catch((cause: unknown) => {
    if (!(cause instanceof NotFound)) throw cause;
    throw new Error(`workflow ${name}: the nodes are older than this client: upgrade them first`, { cause });
  });
  const needed = new Set([definition.begins, `${name}.Woken`, ...(definition.hears ?? [])]);
  const added = [...needed].filter((type) => !before?.match.types?.includes(type));
  if (before && added.length > 0)
    console.warn(
      `cairn: this worker added ${added.join(", ")} to the definition of workflow ${name}; update your definitions folder, if any`,
    );
  if (before?.begins && before.begins !== definition.begins)
    console.warn(
      `cairn: this worker changed the start type of workflow ${name} from ${before.begins} to ${definition.begins}; update your definitions folder, if any`,
    );
}

export async function work<B extends AnyEvent, H extends AnyEvent, A extends AnyEvent>(
  cairn: Client,
  cluster: Cluster,
  name: string,
  run: (p: Process<B, H, A>) => unknown,
  options: ProcessOptions<B, H>,
): Promise<never> {
  const worker = workerOf(name, run, options);
  await define(cairn, cluster, name, options);
  const path = pathOf(name);
  const handle = async (_: Recorded, delivery: Delivery) => {
    const report = (what: api.ProcessReport) => send(cluster, `${path}/report`, delivery, what);
    const how = await new Run(worker, delivery, report, evaluateIn(cluster)).run();
    if (how === "settled") noteSettled(delivery);
  };
  const {
    key: _key,
    begins: _begins,
    hears: _hears,
    absoluteDates: _absoluteDates,
    strict: _strict,
    removed: _removed,
    ...workOptions
  } = options;
  return cairn.work<B | H>(name, handle, { ...workOptions, erased: true });
}

export function workerOf<B extends AnyEvent, H extends AnyEvent, A extends AnyEvent>(
  name: string,
  run: (p: Process<B, H, A>) => unknown,
  options: ProcessOptions<B, H>,
): Worker {
  const definition = definitionOf(name, options);
  const { absoluteDates = false, strict = false, removed = [] } = options;
  return { name, definition, absoluteDates, strict, removed, run: run as Worker["run"], id: newId(), ways: new Ways() };
}

function definitionOf<B extends AnyEvent, H extends AnyEvent>(
  name: string,
  options: ProcessOptions<B, H>,
): api.ProcessDefinition {
  const ownOptionNames = ["key", "begins", "hears", "absoluteDates", "strict", "removed"] as const;
  checkOptions("process", options, [...ownOptionNames, ...workerOptionNames]);
  const { key, begins, hears = [] } = options;
  for (const [what, text] of Object.entries({ name, key, begins }))
    if (!text) throw new TypeError(`workflow ${name}: ${what} is missing`);
  if (name.includes("-")) throw new TypeError(`workflow ${name}: a name can't have a "-"`);
  return { key, begins, hears: [...hears] };
}

/** Reports a workflow's progress to a node. It retries through outages, because a step whose result is lost would run again. */
async function send(
  cluster: Cluster,
  path: string,
  { fence, log, signal: lost }: Delivery,
  report: api.ProcessReport,
): Promise<api.ProcessReply> {
  try {
    cluster.settings.pinned.check(report.waits?.for);
  } catch (cause) {
    // A retry would reach the same wait.
    throw cause instanceof InvalidRequest ? new Park(cause.document.detail, { cause }) : cause;
  }
  // A step may complete after the worker has stopped. Its result still gets one attempt.
  const signal = report.did && lost.aborted ? AbortSignal.timeout(cluster.settings.attemptTimeout) : lost;
  const also = report.did?.also && complete(cluster, report.did.also as NewEvent[], undefined, false);
  const call = {
    method: "POST",
    path: withQuery(path, { schema: schemasOf(cluster) }),
    headers: { ...currentTrace() },
    body: stringify(also ? { ...report, did: { ...report.did, also } } : report),
    place: { position: fence, log },
    write: true,
    signal,
  };
  for (let wait = 50; ; wait = Math.min(2 * wait, 2_000)) {
    try {
      return parse((await cluster.request(call)).text) as api.ProcessReply;
    } catch (error) {
      if (!mayStillSucceed(error)) throw error;
    }
    await pause(wait, signal);
  }
}
