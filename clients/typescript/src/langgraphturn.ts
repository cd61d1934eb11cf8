import type { RunnableConfig } from "@langchain/core/runnables";
import type { PendingWrite } from "@langchain/langgraph-checkpoint";
import type { Condition } from "./api.js";
import { ConditionFailed, OutcomeUnknown } from "./errors.js";
import { saved, tagOf, written } from "./langgraphthread.js";
import { aroundOf, loadOf, remember, type Thread, writerOf } from "./langgraphtuple.js";
import { newId } from "./uuid.js";

/** The maximum number of sets of pending writes that are tracked per thread. Most are removed at the next checkpoint. */
const mostTurns = 10_000;

const turnsByThread = new WeakMap<Thread, Map<string, Turn>>();

function turnsOf(thread: Thread): Map<string, Turn> {
  const turns = turnsByThread.get(thread) ?? new Map();
  turnsByThread.set(thread, turns);
  return turns;
}

/** Returns the object that tracks a run's pending writes for a checkpoint, creating it if necessary. */
export function turnOf(thread: Thread, config: RunnableConfig, namespace: string, checkpoint: string): Turn {
  const name = nameOf(config, namespace, checkpoint);
  const seen = loadOf(config, namespace)?.seen ?? 0;
  const turn = turnsOf(thread).get(name) ?? new Turn(thread, name, namespace, checkpoint, seen);
  remember(turnsOf(thread), name, turn, mostTurns);
  return turn;
}

/**
 * Waits for the run's writes in parent graphs, and throws if one was rejected, because the subgraph must then save
 * nothing.
 */
export async function settledAround(thread: Thread, config: RunnableConfig, namespace: string): Promise<void> {
  for (const [around, checkpoint] of aroundOf(namespace, config.configurable?.["checkpoint_map"]))
    await turnsOf(thread)
      .get(nameOf(config, around, checkpoint))
      ?.settled();
}

function nameOf(config: RunnableConfig, namespace: string, checkpoint: string): string {
  return `${runOf(config, namespace)} ${tagOf("turn", checkpoint, namespace)}`;
}

const runs = new WeakMap<object, string>();

/** Returns an ID for a graph run. A manual state update is not a run, so it uses the ID of its checkpoint read. */
function runOf(config: RunnableConfig, namespace: string): string {
  const writer = writerOf(config);
  if (!writer) return loadOf(config, namespace)?.id ?? "";
  const id = runs.get(writer) ?? newId();
  runs.set(writer, id);
  return id;
}

/**
 * The pending writes of one run for one checkpoint. The first write excludes other runs, so that two runs that resume
 * the same interrupt cannot interleave.
 */
export class Turn {
  readonly namespace: string;
  readonly checkpoint: string;
  readonly writes: PendingWrite[] = [];
  readonly #thread: Thread;
  readonly #name: string;
  /** The position at which the run loaded the thread. */
  readonly #seen: number;
  /** The position of the first write. */
  #first: Promise<number> | undefined;
  readonly #saving = new Set<Promise<void>>();
  #refusal: ConditionFailed | OutcomeUnknown | undefined;

  constructor(thread: Thread, name: string, namespace: string, checkpoint: string, seen: number) {
    this.#thread = thread;
    this.#name = name;
    this.namespace = namespace;
    this.checkpoint = checkpoint;
    this.#seen = seen;
  }

  /** Registers a task's writes, and awaits their save. */
  async take(writes: readonly PendingWrite[], saving: Promise<void>): Promise<void> {
    this.writes.push(...writes);
    this.#saving.add(saving);
    try {
      await saving;
    } catch (error) {
      if (error instanceof ConditionFailed || error instanceof OutcomeUnknown) this.#refusal = error;
      throw error;
    } finally {
      this.#saving.delete(saving);
    }
  }

  /** Appends a task's writes. `position` is that of the checkpoint. */
  async append(position: number, save: (tags: string[], alone: Condition) => Promise<number>): Promise<void> {
    const tags = [this.#tag("writes"), ...(this.#first ? [] : [this.#tag("turn")])];
    const saving = this.alone(position).then((alone) => save(tags, alone));
    this.#first ??= saving;
    try {
      await saving;
    } catch (error) {
      if (this.#first === saving) this.#first = undefined;
      throw error;
    }
  }

  /**
   * Returns the condition that no other run has saved a checkpoint in this namespace, or writes for this checkpoint,
   * since this run loaded it.
   */
  async alone(position: number): Promise<Condition> {
    const others = { types: [written], tags: [this.#tag(this.#first ? "turn" : "writes")] };
    const next = { types: [saved], tags: [tagOf("namespace", this.namespace)] };
    const after = Math.max(position, (await this.#first) ?? this.#seen);
    return { query: { items: [next, others], streams: [this.#thread.stream.name] }, after };
  }

  #tag(kind: "writes" | "turn"): string {
    return tagOf(kind, this.checkpoint, this.namespace);
  }

  /** Waits for pending saves, and throws if one may have conflicted, because the run must then save nothing more. */
  async settled(): Promise<void> {
    await Promise.allSettled(this.#saving);
    if (this.#refusal) throw this.#refusal;
  }

  /** Stops tracking these writes once the next checkpoint is saved at `position`, and likewise those of idle, outdated runs. */
  end(position: number): void {
    const turns = turnsOf(this.#thread);
    turns.delete(this.#name);
    for (const [name, one] of turns) {
      const isOver = one.namespace === this.namespace && one.#seen < position;
      if (isOver && one.#saving.size === 0 && !one.#refusal) turns.delete(name);
    }
  }
}
