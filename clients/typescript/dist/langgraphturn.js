import { ConditionFailed } from "./errors.js";
import { newId } from "./ids.js";
import { saved, tagOf, written } from "./langgraphthread.js";
import { aroundOf, loadOf, remember, writerOf } from "./langgraphtuple.js";
/** So many turns of a thread are remembered. Most of them end with the next checkpoint. */
const mostTurns = 10_000;
const turnsByThread = new WeakMap();
function turnsOf(thread) {
    const turns = turnsByThread.get(thread) ?? new Map();
    turnsByThread.set(thread, turns);
    return turns;
}
/** Returns the turn of a run at a checkpoint. */
export function turnOf(thread, config, namespace, checkpoint) {
    const name = nameOf(config, namespace, checkpoint);
    const seen = loadOf(config, namespace)?.seen ?? 0;
    const turn = turnsOf(thread).get(name) ?? new Turn(thread, name, namespace, checkpoint, seen);
    remember(turnsOf(thread), name, turn, mostTurns);
    return turn;
}
/** Waits for what a run writes in the graphs around one. If they were refused, nothing in this one may follow. */
export async function settledAround(thread, config, namespace) {
    for (const [around, checkpoint] of aroundOf(namespace, config.configurable?.["checkpoint_map"]))
        await turnsOf(thread)
            .get(nameOf(config, around, checkpoint))
            ?.settled();
}
function nameOf(config, namespace, checkpoint) {
    return `${runOf(config, namespace)} ${tagOf("turn", checkpoint, namespace)}`;
}
const runs = new WeakMap();
/** Tells runs apart. A change by hand is told by what it has loaded. */
function runOf(config, namespace) {
    const writer = writerOf(config);
    if (!writer)
        return loadOf(config, namespace)?.id ?? "";
    const id = runs.get(writer) ?? newId();
    runs.set(writer, id);
    return id;
}
/**
 * What one run writes for a checkpoint. Its first write keeps other runs out: if two answer the same question, the thread
 * must not get a bit of each.
 */
export class Turn {
    namespace;
    checkpoint;
    /** What tasks have written. */
    writes = [];
    #thread;
    #name;
    /** How far the log was read when the run began. */
    #seen;
    /** The position of the first write. */
    #first;
    #saving = new Set();
    #refusal;
    constructor(thread, name, namespace, checkpoint, seen) {
        this.#thread = thread;
        this.#name = name;
        this.namespace = namespace;
        this.checkpoint = checkpoint;
        this.#seen = seen;
    }
    /** Notes what a task has written, and that it is being saved. */
    async take(writes, saving) {
        this.writes.push(...writes);
        this.#saving.add(saving);
        try {
            await saving;
        }
        catch (error) {
            if (error instanceof ConditionFailed)
                this.#refusal = error;
            throw error;
        }
        finally {
            this.#saving.delete(saving);
        }
    }
    /** Appends what a task has written. The checkpoint is at `position`. */
    async append(position, save) {
        const tags = [this.#tag("writes"), ...(this.#first ? [] : [this.#tag("turn")])];
        const saving = this.alone(position).then((alone) => save(tags, alone));
        this.#first ??= saving;
        try {
            await saving;
        }
        catch (error) {
            if (this.#first === saving)
                this.#first = undefined;
            throw error;
        }
    }
    /**
     * Returns the condition that no other run has gone on with the graph, or has written for the checkpoint, since this one
     * has seen it.
     */
    async alone(position) {
        const others = { types: [written], tags: [this.#tag(this.#first ? "turn" : "writes")] };
        const next = { types: [saved], tags: [tagOf("namespace", this.namespace)] };
        const after = Math.max(position, (await this.#first) ?? this.#seen);
        return { query: { items: [next, others], streams: [this.#thread.stream.name] }, after };
    }
    #tag(kind) {
        return tagOf(kind, this.checkpoint, this.namespace);
    }
    /** Waits for what is being saved. Throws if it was refused: nothing of the run may follow then. */
    async settled() {
        await Promise.allSettled(this.#saving);
        if (this.#refusal)
            throw this.#refusal;
    }
    /** The run has the next checkpoint, at `position`. Runs that have not seen it can't go on with the graph: they end, too. */
    end(position) {
        const turns = turnsOf(this.#thread);
        turns.delete(this.#name);
        for (const [name, one] of turns) {
            const isOver = one.namespace === this.namespace && one.#seen < position;
            if (isOver && one.#saving.size === 0 && !one.#refusal)
                turns.delete(name);
        }
    }
}
