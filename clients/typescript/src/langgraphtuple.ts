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
import type { Heard } from "./langgraphsaid.js";
import { givenTags, type Head, saved, type ThreadStream, tagOf, written } from "./langgraphthread.js";
import { part } from "./parts.js";
import { newId } from "./uuid.js";

export interface Value {
  /** The checkpoint, without the channel values that an earlier checkpoint already stores. */
  checkpoint: Checkpoint;
  metadata: CheckpointMetadata;
}

/** The pending writes of one task. */
export interface Writes {
  task: string;
  path: string;
  writes: [channel: string, index: number, value: unknown][];
}

/** A summary of a checkpoint that this saver has loaded or saved. */
export interface Known {
  readonly position: number;
  /** The ID of the event that stores the checkpoint. */
  readonly event: string;
  /** The ID of the first event of the graph run that created the checkpoint. */
  readonly run: string;
  readonly from: Readonly<Record<string, string>>;
  readonly versions: ChannelVersions;
  /** The checkpoint's creation time in milliseconds. It is set only if this saver has saved the checkpoint. */
  readonly time?: number;
  /** Whether the checkpoint had pending writes when it was loaded. */
  readonly hasWrites?: boolean;
}

/** The saver's in-memory state of a thread. */
export interface Thread {
  readonly stream: ThreadStream;
  /** The newest checkpoints, by their tags. */
  readonly known: Map<string, Known>;
  /** The pending saves, each with its namespace and the tag of the checkpoint on which it builds. */
  readonly saving: Map<Promise<unknown>, { namespace: string; from: string }>;
  /** The namespaces in which a lookup found no checkpoint. */
  readonly empty: Set<string>;
  /** The runs with a failed save, identified by LangGraph's writer object. Their later saves must not recreate the thread. */
  readonly refused: WeakSet<object>;
  heard: Heard;
  /** The application's tags. */
  tags: readonly string[];
  /** The application's correlation ID. Default: the name of the stream. */
  caseId?: string | undefined;
}

/** The number of cached checkpoints per thread. */
const mostKnown = 100;

/**
 * Loads a checkpoint with all its values. `seen` is the position of the read, and `chosen` means that it was requested
 * by ID.
 */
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
    if (Object.hasOwn(found, channel)) values[channel] = found[channel]; // the serializer omits functions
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

/**
 * Marks the messages of completed subgraphs as already in the transcript. Otherwise the resumed run would add them again, because its
 * next checkpoint contains them.
 */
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
    // LangGraph checkpoints omit delta channels, so find their messages in the pending writes.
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

/** Returns the other events needed to load a checkpoint: its chunks, its pending writes, and checkpoints whose values it reuses. */
export function belonging(stream: ThreadStream, event: Recorded): Promise<Recorded[]> {
  const { namespace, checkpoint: id, from = {} } = event.data as Head;
  const items: QueryItem[] = [{ tags: [tagOf("writes", id, namespace)] }];
  if ("parts" in event.data) items.push({ types: [part], tags: [tagOf("checkpoint", id, namespace)] });
  const others = new Set(Object.values(from).filter((other) => other !== id));
  for (const other of others) items.push({ tags: [tagOf("checkpoint", other, namespace)] });
  return stream.findAll(items);
}

/** Caches the summary of a checkpoint. */
export function know(thread: Thread, namespace: string, id: string, known: Known): void {
  remember(thread.known, tagOf("checkpoint", id, namespace), known, mostKnown);
}

/** Describes how a run loaded its first checkpoint in a namespace. */
interface Load {
  readonly namespace: string;
  /** The log position at which the checkpoint was read. */
  readonly seen: number;
  /** A unique ID, which distinguishes runs that start from the same checkpoint. */
  readonly id: string;
  /** The checkpoint was requested by ID, so it may not be the latest. */
  readonly chosen: boolean;
}

/**
 * Records how a run loaded its checkpoint in the name of a config key, because LangGraph passes the config to every save. The key's
 * value is undefined, so the config still compares and prints as it would without it.
 */
function noted(load: Load): Record<string, undefined> {
  return { [loadPrefix + JSON.stringify(load)]: undefined };
}

/** Returns the checkpoint reads that `noted` has recorded in a config, oldest first. */
function loadsOf({ configurable = {} }: RunnableConfig): Load[] {
  const names = Object.keys(configurable).filter((name) => name.startsWith(loadPrefix));
  return names.map((name) => JSON.parse(name.slice(loadPrefix.length)));
}

/** Returns the run's latest checkpoint read in a namespace, or undefined if the thread was new. */
export function loadOf(config: RunnableConfig, namespace: string): Load | undefined {
  return loadsOf(config).findLast((load) => load.namespace === namespace);
}

/** Identifies a run: LangGraph creates one writer per run, which subgraphs share. A manual state update has none. */
export function writerOf(config: RunnableConfig & { writer?: object }): object | undefined {
  return config.writer;
}

/** Returns the checkpoints of a subgraph's ancestors, root first. The map may contain unrelated entries. */
export function aroundOf(namespace: string, checkpoints: Readonly<Record<string, string>> = {}): [string, string][] {
  const isAround = (graph: string) => graph !== namespace && (graph === "" || namespace.startsWith(`${graph}|`));
  return Object.entries(checkpoints).filter(([graph]) => isAround(graph));
}

/** Returns the log position at which the run last read a checkpoint, or 0 if the thread was new. */
export function seenBy(config: RunnableConfig): number {
  return Math.max(0, ...loadsOf(config).map(({ seen }) => seen));
}

const loadPrefix = "cairn_load_";

/** Returns the pending writes of a checkpoint, from all runs. */
export async function writesFor(stream: ThreadStream, namespace: string, checkpoint: string): Promise<PendingWrite[]> {
  const events = await stream.find([{ tags: [tagOf("writes", checkpoint, namespace)] }]);
  return (await pending(stream, events)).map(([, ...write]) => write);
}

/**
 * Returns the writes in LangGraph's order. Of duplicates the first wins, except for special writes such as errors and
 * interrupts.
 */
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

/** Inserts an entry into an LRU cache of `most` entries. */
export function remember<T>(all: Map<string, T>, name: string, one: T, most: number): void {
  all.delete(name);
  all.set(name, one);
  for (const oldest of all.keys()) {
    if (all.size <= most) return;
    all.delete(oldest);
  }
}
