// The memory of LangGraph: import { CairnSaver, CairnStore } from "cairn-events/langgraph".
import type { RunnableConfig } from "@langchain/core/runnables";
import {
  BaseCheckpointSaver,
  type ChannelVersions,
  type Checkpoint,
  type CheckpointListOptions,
  type CheckpointMetadata,
  type CheckpointTuple,
  type DeltaChannelHistory,
  getCheckpointId,
  type PendingWrite,
  type SerializerProtocol,
  WRITES_IDX_MAP,
} from "@langchain/langgraph-checkpoint";
import { NotFound } from "./errors.js";
import { newId } from "./ids.js";
import { Cairn } from "./index.js";
import { historyOf } from "./langgraphdelta.js";
import { checkAttempt, once, stepTags } from "./langgraphonce.js";
import { Heard } from "./langgraphsaid.js";
import {
  alone,
  caseOf,
  changed,
  explain,
  originOf,
  overtaken,
  settle,
  tagsOf,
  underWay,
  unerased,
  wasRefused,
} from "./langgraphsave.js";
import { isForeign, saved, ThreadStream, tagOf, written } from "./langgraphthread.js";
import {
  hearInner,
  type Known,
  know,
  load,
  remember,
  seenBy,
  type Thread,
  type Value,
  type Writes,
  writerOf,
  writesFor,
} from "./langgraphtuple.js";
import { settledAround, type Turn, turnOf } from "./langgraphturn.js";
import { saidIn } from "./said.js";

export { CairnStore, type CairnStoreOptions } from "./langgraphstore.js";

/**
 * What `configurable` of a run may have for the saver:
 * `{ configurable: { thread_id: "7", tags: ["customer:4001"] } satisfies CairnThread }`.
 */
export interface CairnThread {
  thread_id: string;
  /** All events of the thread have them from then on, also if later runs name none. So an erasure by a person's tag finds them. */
  tags?: readonly string[];
  /** The case that the conversation belongs to. The thread keeps it, too. Left out: the thread is a case of its own. */
  correlation_id?: string;
  /** The id of the event that made the run begin. */
  causation_id?: string;
}

export interface CairnSaverOptions {
  /** What the names of the streams begin with: thread 7 is in the stream `langgraph-7`, unless this says otherwise. */
  category?: string;
  serde?: SerializerProtocol;
}

/** A program remembers so many threads on which no run works. */
const mostThreads = 1_000;

/**
 * Keeps the threads of LangGraph in Cairn, each as a stream. If two runs carry on one thread at the same time, the
 * second gets a {@link ConditionFailed}: it has not seen what the first one has added. A run that begins at an earlier
 * checkpoint on purpose goes on. {@link CairnThread} says what a run can tell about its thread.
 *
 * A token needs the rights to read, append to and delete `langgraph-*`. The cluster needs version 5.
 */
export class CairnSaver extends BaseCheckpointSaver {
  readonly #cairn: Cairn;
  readonly #category: string;
  /** The threads that were used last. */
  readonly #recent = new Map<string, Thread>();
  /** Those on which a run works, by its writer: it would take its own writes for those of another run otherwise. */
  readonly #runs = new WeakMap<object, Set<Thread>>();
  /** All that are in use. */
  readonly #threads = new Map<string, WeakRef<Thread>>();
  readonly #unused = new FinalizationRegistry<string>((name) => {
    if (!this.#threads.get(name)?.deref()) this.#threads.delete(name);
  });

  constructor(cairn: Cairn = new Cairn(), { category = "langgraph", serde }: CairnSaverOptions = {}) {
    super(serde);
    if (category === "" || category.includes("-")) throw new TypeError(`invalid category ${JSON.stringify(category)}`);
    this.#cairn = cairn;
    this.#category = category;
  }

  /**
   * Returns the input and the config for a run in a step of a process. `key` is `step.key`:
   * `graph.invoke(...(await saver.once(input, config, step.key)))`.
   *
   * If the step is done again, the run goes on where it was, and nothing is said twice. A `Command` must name the questions
   * that it answers by their ids. No other run may carry on the thread until the step is done.
   */
  async once<I, C extends RunnableConfig>(input: I, config: C, key: string): Promise<[I | null, C]> {
    const { thread_id } = config.configurable ?? {};
    if (thread_id === undefined) throw new TypeError('the config lacks "thread_id", which identifies the thread');
    return once(this.#thread(thread_id).stream, input, config, key);
  }

  async getTuple(config: RunnableConfig): Promise<CheckpointTuple | undefined> {
    const { thread_id, checkpoint_ns: namespace = "" } = config.configurable ?? {};
    if (thread_id === undefined) return undefined;
    const thread = this.#thread(thread_id, config);
    const id = getCheckpointId(config);
    const tags = [id ? tagOf("checkpoint", id, namespace) : tagOf("namespace", namespace)];
    const { event, seen } = await thread.stream.newest({ types: [saved], tags });
    const tuple = event && (await load(thread, event, seen, Boolean(id)));
    await checkAttempt(thread.stream, config);
    if (event && tuple) {
      if (!id) await hearInner(thread, event, tuple);
      return tuple;
    }
    await thread.stream.checkBeginning();
    if (!id) thread.empty.add(namespace);
    if (!id && namespace === "") Object.assign(thread, { tags: [], caseId: undefined });
    return undefined;
  }

  async *list(
    config: RunnableConfig,
    { limit = Number.POSITIVE_INFINITY, before, filter = {} }: CheckpointListOptions = {},
  ): AsyncGenerator<CheckpointTuple> {
    const { thread_id, checkpoint_ns: namespace, checkpoint_id: id } = config.configurable ?? {};
    const end = before?.configurable?.["checkpoint_id"];
    const wanted = Object.entries(filter);
    if (limit <= 0) return;
    const tags = namespace === undefined ? [] : [tagOf("namespace", namespace)];
    const items = [{ types: [saved], tags }];
    const where =
      thread_id === undefined ? { category: this.#category } : { streams: [this.#thread(thread_id).stream.name] };
    // Each event may be large, so no more are read than are needed.
    const exact = Number.isFinite(limit) && !id && !end && wanted.length === 0;
    const found = this.#cairn.query({ items, ...where }, { raw: true, descending: true, ...(exact && { limit }) });
    for await (const event of found) {
      // Threads that can't be loaded must not hide the others.
      if (thread_id === undefined && (event.erased || isForeign(event.data))) continue;
      if ((id && event.data?.checkpoint !== id) || (end && event.data?.checkpoint >= end)) continue;
      const tuple = await load(this.#thread(event.data?.thread ?? thread_id), event, found.position);
      const metadata = (tuple.metadata ?? {}) as Record<string, unknown>;
      if (wanted.some(([name, value]) => JSON.stringify(metadata[name]) !== JSON.stringify(value))) continue;
      yield tuple;
      if (--limit <= 0) return;
    }
  }

  async put(
    config: RunnableConfig,
    checkpoint: Checkpoint,
    metadata: CheckpointMetadata,
    newVersions: ChannelVersions,
  ): Promise<RunnableConfig> {
    const { thread_id, checkpoint_ns: namespace = "" } = config.configurable ?? {};
    if (thread_id === undefined)
      throw new TypeError('the config lacks "thread_id", which identifies the thread of the checkpoint');
    const thread = this.#thread(thread_id);
    await underWay(thread, config, this.#save(thread, config, checkpoint, metadata, newVersions));
    return { configurable: { thread_id, checkpoint_ns: namespace, checkpoint_id: checkpoint.id } };
  }

  async #save(
    thread: Thread,
    config: RunnableConfig,
    checkpoint: Checkpoint,
    metadata: CheckpointMetadata,
    newVersions: ChannelVersions,
  ): Promise<void> {
    const { checkpoint_ns: namespace = "", checkpoint_id: parent } = config.configurable ?? {};
    const { id, channel_versions: versions } = checkpoint;
    // A run knows the parent, so it doesn't wait before the snapshot.
    const last =
      parent === undefined
        ? undefined
        : (thread.known.get(tagOf("checkpoint", parent, namespace)) ?? (await this.#find(thread, namespace, parent)));
    if (parent !== undefined && !last) throw overtaken(thread.stream.thread);
    const again = thread.known.get(tagOf("checkpoint", id, namespace)); // the same checkpoint is saved once more
    const { from, values } = changed(checkpoint, metadata, newVersions, last, again);
    const kept: Value = { checkpoint: { ...checkpoint, channel_values: values }, metadata };
    const snapshot = thread.stream.snapshot(kept);
    await settledAround(thread, config, namespace);
    const turn = parent === undefined ? undefined : turnOf(thread, config, namespace, parent);
    await turn?.settled();
    const known = Math.max(last?.position ?? 0, again?.position ?? 0);
    const seen = Math.max(seenBy(config), known);
    const begun = seen > 0 || (await settle(thread, metadata.parents ?? {})) || wasRefused(thread, config);
    const conditions = [
      ...(begun ? [{ stream: thread.stream.name, exists: true }] : []),
      ...(turn ? [await turn.alone(known)] : alone(thread, namespace, seen)),
    ];

    const event = newId();
    const { run, cause } = originOf(thread, config, metadata, last, event);
    const correlation_id = caseOf(thread, config);
    const time = Date.parse(checkpoint.ts);
    const took = last?.time !== undefined && run !== event ? time - last.time : undefined;

    // Only the writes have what is new in a channel without a value. An earlier run may have written some of them.
    const writes = parent && last?.hasWrites ? await writesFor(thread.stream, namespace, parent) : (turn?.writes ?? []);
    const unsaved = writes.filter(([name]) => Object.hasOwn(newVersions, name) && !Object.hasOwn(values, name));
    const { heard } = thread;
    const news = heard.news([...unsaved, ...Object.entries(values)], took);
    // A trace of a conversation leaves out steps in which nothing is said, unless a run begins there.
    const isTold = news.said.length > 0 || run === event || !heard.any;
    const position = await thread.stream
      .append(
        {
          ...{ id: event, type: saved },
          ...(isTold && { correlation_id, ...(cause !== undefined && { causation_id: cause }) }),
          tags: [
            tagOf("namespace", namespace),
            tagOf("checkpoint", id, namespace),
            ...tagsOf(thread, config),
            ...stepTags(config),
          ],
          ...(heard.any && { meta: saidIn(news.said) }),
        },
        {
          ...{ thread: thread.stream.thread, namespace, checkpoint: id, from },
          ...(parent !== undefined && { parent }),
          ...(run !== event && { run }),
        },
        snapshot,
        { conditions },
        unerased(thread, config, namespace),
      )
      .catch((error) => {
        news.takeBack();
        return explain(thread.stream)(error);
      });
    turn?.end(position);
    know(thread, namespace, id, { position, event, run, from, versions, time });
  }

  async putWrites(config: RunnableConfig, writes: PendingWrite[], task: string, path = ""): Promise<void> {
    const { thread_id, checkpoint_ns: namespace = "", checkpoint_id: id } = config.configurable ?? {};
    if (thread_id === undefined || id === undefined)
      throw new TypeError(
        'the config lacks "thread_id" or "checkpoint_id", which identify the checkpoint of the writes',
      );
    const thread = this.#thread(thread_id);
    const turn = turnOf(thread, config, namespace, id);
    await turn.take(writes, this.#saveWrites(thread, turn, config, writes, task, path));
  }

  async #saveWrites(
    thread: Thread,
    turn: Turn,
    config: RunnableConfig,
    writes: PendingWrite[],
    task: string,
    path: string,
  ): Promise<void> {
    const { stream, heard } = thread;
    const { namespace, checkpoint: id } = turn;
    const all = writes.map(([channel, value], i): Writes["writes"][number] => [
      channel,
      WRITES_IDX_MAP[channel] ?? i,
      value,
    ]);
    const snapshot = stream.snapshot({ task, path, writes: all } satisfies Writes);
    await settledAround(thread, config, namespace);
    // Nothing of a run that was overtaken may come back, nor of a deleted thread.
    await settle(thread, { [namespace]: id });
    const checkpoint = await this.#find(thread, namespace, id);
    if (!checkpoint) throw overtaken(stream.thread);
    const news = heard.questions(writes, task); // the rest is said with the next checkpoint
    const event = {
      type: written,
      ...((heard.any || news.said.length > 0) && { meta: saidIn(news.said) }),
      ...(news.said.length > 0 && { correlation_id: caseOf(thread, config), causation_id: checkpoint.run }),
    };
    const saving = turn.append(checkpoint.position, (tags, alone) =>
      stream.append(
        { ...event, tags: [tagOf("namespace", namespace), ...tags, ...tagsOf(thread, config), ...stepTags(config)] },
        { thread: stream.thread, namespace, checkpoint: id },
        snapshot,
        { conditions: [{ stream: stream.name, exists: true }, alone] },
        unerased(thread, config, namespace),
      ),
    );
    await underWay(thread, config, saving).catch((error) => {
      news.takeBack();
      return explain(stream)(error);
    });
  }

  /** Rebuilds channels of which a checkpoint keeps only what is new: `MessagesDeltaValue` is such a one. */
  override async getDeltaChannelHistory({
    config,
    channels,
  }: {
    config: RunnableConfig;
    channels: string[];
  }): Promise<Record<string, DeltaChannelHistory>> {
    const { thread_id, checkpoint_ns: namespace = "" } = config.configurable ?? {};
    if (channels.length === 0) return {};
    return historyOf(this.#thread(thread_id), namespace, getCheckpointId(config) || undefined, channels);
  }

  /** Deletes the stream of the thread: no node returns its events any more. */
  async deleteThread(threadId: string): Promise<void> {
    const thread = this.#thread(threadId);
    await this.#cairn.delete(thread.stream.name).catch((error) => {
      if (!(error instanceof NotFound)) throw error;
    });
    thread.heard = new Heard();
  }

  /** Returns what is known of a checkpoint that a run goes on from. */
  async #find(thread: Thread, namespace: string, id: string): Promise<Known | undefined> {
    const tag = tagOf("checkpoint", id, namespace);
    if (!thread.known.has(tag)) {
      const [event] = await thread.stream.find([{ types: [saved], tags: [tag] }], { descending: true, limit: 1 });
      if (event) await load(thread, event, event.position);
    }
    return thread.known.get(tag);
  }

  #thread(id: unknown, config: RunnableConfig = {}): Thread {
    const name = String(id);
    const thread = this.#threads.get(name)?.deref() ?? this.#begin(name);
    remember(this.#recent, name, thread, mostThreads);
    const run = writerOf(config);
    if (run) this.#runs.set(run, (this.#runs.get(run) ?? new Set()).add(thread));
    return thread;
  }

  #begin(name: string): Thread {
    const thread: Thread = {
      stream: new ThreadStream(this.#cairn, this.serde, this.#category, name),
      known: new Map(),
      saving: new Map(),
      empty: new Set(),
      refused: new WeakSet(),
      heard: new Heard(),
      tags: [],
    };
    this.#threads.set(name, new WeakRef(thread));
    this.#unused.register(thread, name);
    return thread;
  }
}
