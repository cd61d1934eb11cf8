import type { RunnableConfig } from "@langchain/core/runnables";
import {
  type ChannelVersions,
  type Checkpoint,
  type CheckpointMetadata,
  type CheckpointPendingWrite,
  type CheckpointTuple,
  compareWritesSortKeys,
  INTERRUPT,
  maxChannelVersion,
  type PendingWrite,
  RESUME,
  TASKS,
  writesSortKey,
} from "@langchain/langgraph-checkpoint";
import type { QueryItem } from "./api.js";
import type { Recorded } from "./events.js";
import { newId } from "./ids.js";
import type { Heard } from "./langgraphsaid.js";
import { givenTags, type Head, saved, type ThreadStream, tagOf, written } from "./langgraphthread.js";
import { part } from "./parts.js";

export interface Value {
  /** Without the values of channels that an earlier checkpoint has. */
  checkpoint: Checkpoint;
  metadata: CheckpointMetadata;
}

/** What a task has written. */
export interface Writes {
  task: string;
  path: string;
  writes: [channel: string, index: number, value: unknown][];
}

/** What is known of a checkpoint that this program has loaded or saved. */
export interface Known {
  readonly position: number;
  /** The id of its event. */
  readonly event: string;
  /** The id of the event with which its run began. */
  readonly run: string;
  readonly from: Readonly<Record<string, string>>;
  readonly versions: ChannelVersions;
  /** When the run had it, in milliseconds; left out: an earlier run has saved it. */
  readonly time?: number;
  /** Tasks had written for it when it was loaded. */
  readonly hasWrites?: boolean;
}

/** What this program knows of a thread. */
export interface Thread {
  readonly stream: ThreadStream;
  /** The newest checkpoints, by their tags. */
  readonly known: Map<string, Known>;
  /** What is being saved, with its graph and the tag of the checkpoint that it goes on from. */
  readonly saving: Map<Promise<unknown>, { namespace: string; from: string }>;
  /** Graphs in which somebody has looked for a checkpoint, and found none. */
  readonly empty: Set<string>;
  /** The writers of runs that were refused. What their graphs still save must not begin the thread anew. */
  readonly refused: WeakSet<object>;
  heard: Heard;
  /** Those that programs have given. */
  tags: readonly string[];
  /** The correlation id that programs have given; left out: the thread is a case of its own. */
  caseId?: string | undefined;
}

/** So many checkpoints of a thread are remembered. Others are read again. */
const mostKnown = 100;

/** Returns a checkpoint with all its values. `seen` says how far the log was read for it, and `chosen` that it was asked for by its id. */
export async function load(thread: Thread, event: Recorded, seen: number, chosen = true): Promise<CheckpointTuple> {
  const { stream } = thread;
  if (event.erased) throw stream.lost(`the data of its checkpoint at position ${event.position} were erased`);
  const { namespace, checkpoint: id, parent, from = {}, run = event.id } = event.data as Head;
  const events = await belonging(stream, event);

  const { checkpoint, metadata } = await stream.valueOf<Value>(event, events);
  const values = { ...checkpoint.channel_values };
  const versions = { ...checkpoint.channel_versions };
  const earlier = new Map<string, Checkpoint>();
  for (const one of events.filter(({ type }) => type === saved))
    earlier.set(one.data?.checkpoint, (await stream.valueOf<Value>(one, events)).checkpoint);
  for (const [channel, other] of Object.entries(from)) {
    if (other === id) continue;
    const found = earlier.get(other)?.channel_values;
    if (!found) throw stream.lost(`the event with the value of "${channel}" was deleted`);
    if (Object.hasOwn(found, channel)) values[channel] = found[channel]; // the serializer leaves out functions
  }
  thread.tags = [...new Set([...thread.tags, ...givenTags(event)])];
  thread.caseId ??= [event, ...events].find(
    ({ correlation_id = stream.name }) => correlation_id !== stream.name,
  )?.correlation_id;
  thread.heard.news(Object.entries(values));
  know(thread, namespace, id, {
    position: event.position,
    event: event.id,
    run,
    from,
    versions: checkpoint.channel_versions,
    hasWrites: events.some(({ type }) => type === written),
  });

  if (checkpoint.v < 4 && parent !== undefined) {
    const sends = await writesFor(stream, namespace, parent);
    values[TASKS] = sends.flatMap(([channel, value]) => (channel === TASKS ? [value] : []));
    const all = Object.values(versions);
    versions[TASKS] = all.length > 0 ? maxChannelVersion(...all) : 1;
  }
  const pendingWrites = await pending(stream, events);
  for (const [task, ...write] of pendingWrites) thread.heard.questions([write], task);
  const place = {
    ...{ thread_id: stream.thread, checkpoint_ns: namespace },
    ...noted({ namespace, seen, id: newId(), chosen }),
  };
  return {
    config: { configurable: { ...place, checkpoint_id: id } },
    checkpoint: { ...checkpoint, channel_values: values, channel_versions: versions },
    metadata,
    pendingWrites,
    ...(parent !== undefined && { parentConfig: { configurable: { ...place, checkpoint_id: parent } } }),
  };
}

/** Learns what was said in the graphs of tasks that are done. They don't run again, and the next checkpoint gets their messages. */
export async function hearInner(
  thread: Thread,
  checkpoint: Recorded,
  { pendingWrites = [] }: CheckpointTuple,
): Promise<void> {
  if (pendingWrites.every(([, channel]) => channel === INTERRUPT || channel === RESUME)) return;
  const { stream, heard } = thread;
  const later = await stream.find([{ types: [saved, written, part] }], { after: checkpoint.position });
  for (const event of later.filter(({ type, erased }) => type === saved && !erased)) {
    const { namespace, parent } = event.data;
    const { channel_values: values } = (await stream.valueOf<Value>(event, later)).checkpoint;
    // Only the writes have what is new in a channel without a value.
    const writes = await pending(
      stream,
      later.filter(({ tags }) => tags?.includes(tagOf("writes", parent ?? "", namespace))),
    );
    heard.news([
      ...writes.map(([, ...write]) => write).filter(([name]) => !Object.hasOwn(values, name)),
      ...Object.entries(values),
    ]);
  }
}

/** Returns the events with what a checkpoint has besides its own event: parts, values of earlier ones, and writes. */
export function belonging(stream: ThreadStream, event: Recorded): Promise<Recorded[]> {
  const { namespace, checkpoint: id, from = {} } = event.data as Head;
  const items: QueryItem[] = [{ tags: [tagOf("writes", id, namespace)] }];
  if ("parts" in event.data) items.push({ types: [part], tags: [tagOf("checkpoint", id, namespace)] });
  const others = new Set(Object.values(from).filter((other) => other !== id));
  for (const other of others) items.push({ tags: [tagOf("checkpoint", other, namespace)] });
  return stream.findAll(items);
}

/** Notes a checkpoint that was loaded or saved. */
export function know(thread: Thread, namespace: string, id: string, known: Known): void {
  remember(thread.known, tagOf("checkpoint", id, namespace), known, mostKnown);
}

/** How a run has begun with a graph. */
interface Load {
  readonly namespace: string;
  /** How far the log was read for it. */
  readonly seen: number;
  /** Tells it apart from other runs that begin at the same place. */
  readonly id: string;
  /** The run has chosen the checkpoint by its id: it may be an earlier one. */
  readonly chosen: boolean;
}

/**
 * Returns a member for a config that says how a run has begun. LangGraph copies it to all that the graph saves. Its value
 * is undefined: the config still equals, and prints as, one without this member.
 */
function noted(load: Load): Record<string, undefined> {
  return { [loadPrefix + JSON.stringify(load)]: undefined };
}

/** Returns how runs have begun that this config was in, the last one at the end. */
function loadsOf({ configurable = {} }: RunnableConfig): Load[] {
  const names = Object.keys(configurable).filter((name) => name.startsWith(loadPrefix));
  return names.map((name) => JSON.parse(name.slice(loadPrefix.length)));
}

/** Returns how a run has begun with a graph; undefined = the thread was new. */
export function loadOf(config: RunnableConfig, namespace: string): Load | undefined {
  return loadsOf(config).findLast((load) => load.namespace === namespace);
}

/** LangGraph gives all graphs of a run the same writer, and each run its own. A change by hand has none. */
export function writerOf(config: RunnableConfig & { writer?: object }): object | undefined {
  return config.writer;
}

/** Returns the checkpoints of the graphs around a graph, the outermost first. The map may have others, too. */
export function aroundOf(namespace: string, checkpoints: Readonly<Record<string, string>> = {}): [string, string][] {
  const isAround = (graph: string) => graph !== namespace && (graph === "" || namespace.startsWith(`${graph}|`));
  return Object.entries(checkpoints).filter(([graph]) => isAround(graph));
}

/** Returns how far the log was read for a config; 0 = the thread was new. */
export function seenBy(config: RunnableConfig): number {
  return Math.max(0, ...loadsOf(config).map(({ seen }) => seen));
}

const loadPrefix = "cairn_load_";

/** Returns what tasks of all runs have written for a checkpoint. */
export async function writesFor(stream: ThreadStream, namespace: string, checkpoint: string): Promise<PendingWrite[]> {
  const events = await stream.find([{ tags: [tagOf("writes", checkpoint, namespace)] }]);
  return (await pending(stream, events)).map(([, ...write]) => write);
}

/** Returns the writes in their order. A repeated one changes nothing, unless it is an error, an interrupt or the like. */
export async function pending(stream: ThreadStream, events: readonly Recorded[]): Promise<CheckpointPendingWrite[]> {
  const found = new Map<string, { key: ReturnType<typeof writesSortKey>; write: CheckpointPendingWrite }>();
  for (const event of events.filter(({ type }) => type === written)) {
    const { task, path, writes } = await stream.valueOf<Writes>(event, events);
    for (const [channel, index, value] of writes) {
      const name = `${index} ${task}`;
      if (index < 0 || !found.has(name))
        found.set(name, { key: writesSortKey(path, task, index), write: [task, channel, value] });
    }
  }
  return [...found.values()].sort((a, b) => compareWritesSortKeys(a.key, b.key)).map(({ write }) => write);
}

/** Notes something as the newest, and forgets the oldest. */
export function remember<T>(all: Map<string, T>, name: string, one: T, most: number): void {
  all.delete(name);
  all.set(name, one);
  for (const oldest of all.keys()) {
    if (all.size <= most) return;
    all.delete(oldest);
  }
}
