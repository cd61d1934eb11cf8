// Persistence for LangGraph: import { CairnSaver, CairnStore } from "cairn-events/langgraph".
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
import { requireLinearizable } from "./session.js";
import { newId } from "./uuid.js";

export { CairnStore, type CairnStoreOptions } from "./langgraphstore.js";

/**
 * The fields of `configurable` that the saver uses, as in
 * `{ thread_id: "7", tags: ["customer:4001"] } satisfies CairnThread`.
 */
export interface CairnThread {
  thread_id: string;
  /** Tags for all further events of the thread, including those of later runs, so that an erasure by tag covers them. */
  tags?: readonly string[];
  /** The correlation ID of the conversation, which later runs keep. Default: the name of the thread's stream. */
  correlation_id?: string;
  /** The ID of the event that caused the run. */
  causation_id?: string;
}

export interface CairnSaverOptions {
  /** The category of the streams. By default, thread 7 is the stream `langgraph-7`. */
  category?: string;
  serde?: SerializerProtocol;
}

/** The number of idle threads that are cached. */
const mostThreads = 1_000;

/**
 * A LangGraph checkpointer that stores each thread as a stream.
 *
 * If two runs continue a thread concurrently, the second throws {@link ConditionFailed}, because it has not seen the
 * first one's changes. A run may still start explicitly from an earlier checkpoint. {@link CairnThread} lists the
 * options of a run.
 *
 * It requires cluster version 5, and read, append and delete permissions for `langgraph-*`.
 */
export class CairnSaver extends BaseCheckpointSaver {
  readonly #cairn: Cairn;
  readonly #category: string;
  /** The most recently used threads. */
  readonly #recent = new Map<string, Thread>();
  /**
   * Keeps the threads of active runs in memory, because a run would conflict with its own writes after an eviction. The
   * key is the writer object that LangGraph creates for each run.
   */
  readonly #runs = new WeakMap<object, Set<Thread>>();
  /** All threads that are still referenced. */
  readonly #threads = new Map<string, WeakRef<Thread>>();
  readonly #unused = new FinalizationRegistry<string>((name) => {
    if (!this.#threads.get(name)?.deref()) this.#threads.delete(name);
  });

  constructor(cairn: Cairn = new Cairn(), { category = "langgraph", serde }: CairnSaverOptions = {}) {
    super(serde);
    if (category === "" || category.includes("-")) throw new TypeError(`invalid category ${JSON.stringify(category)}`);
    requireLinearizable(cairn);
    this.#cairn = cairn;
    this.#category = category;
  }

  /**
   * Makes a run inside a process step idempotent: `graph.invoke(...(await saver.once(input, config, step.key)))`. A
   * retried step resumes the run without duplicating messages.
   *
   * A `Command` must resume interrupts by their IDs. No other run may modify the thread until the step completes.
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
    // Events may be large, so the node applies the limit unless the client has to filter.
    const exact = Number.isFinite(limit) && !id && !end && wanted.length === 0;
    const found = this.#cairn.query({ items, ...where }, { raw: true, descending: true, ...(exact && { limit }) });
    for await (const event of found) {
      // An unreadable thread must not prevent listing the others.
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
    // A run has its parent checkpoint cached, so no await lets the graph modify the values before they are serialized.
    const last =
      parent === undefined
        ? undefined
        : (thread.known.get(tagOf("checkpoint", parent, namespace)) ?? (await this.#find(thread, namespace, parent)));
    if (parent !== undefined && !last) throw overtaken(thread.stream.thread);
    const again = thread.known.get(tagOf("checkpoint", id, namespace)); // set if the checkpoint is being saved again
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

    // LangGraph checkpoints omit delta channels, so find their messages in the pending writes, including those of earlier runs.
    const writes = parent && last?.hasWrites ? await writesFor(thread.stream, namespace, parent) : (turn?.writes ?? []);
    const unsaved = writes.filter(([name]) => Object.hasOwn(newVersions, name) && !Object.hasOwn(values, name));
    const { heard } = thread;
    const news = heard.news([...unsaved, ...Object.entries(values)], took);
    // A conversation's trace omits steps without messages, except for the first step of a run.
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
    // Require the checkpoint to be stored first, so that a rejected run or a deleted thread leaves no orphaned writes.
    await settle(thread, { [namespace]: id });
    const checkpoint = await this.#find(thread, namespace, id);
    if (!checkpoint) throw overtaken(stream.thread);
    const news = heard.questions(writes, task); // only interrupts and their answers; the next checkpoint records other messages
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

  /** Rebuilds delta channels, such as `MessagesDeltaValue`, for which a checkpoint stores only the changes. */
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

  /** Deletes the thread's stream. */
  async deleteThread(threadId: string): Promise<void> {
    const thread = this.#thread(threadId);
    await this.#cairn.delete(thread.stream.name).catch((error) => {
      if (!(error instanceof NotFound)) throw error;
    });
    thread.heard = new Heard();
  }

  /** Returns the cached summary of a checkpoint, loading it if necessary. */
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
