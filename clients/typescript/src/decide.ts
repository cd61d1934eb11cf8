import { Aggregate } from "./aggregate.js";
import { appendBody } from "./appendbody.js";
import type { Appends } from "./appends.js";
import { pause } from "./attempt.js";
import type { Cluster } from "./cluster.js";
import type {
  AggregateDecider,
  AnyDecider,
  Decider,
  Decision,
  Loaded,
  LoadOptions,
  Missed,
  RowDecider,
} from "./decider.js";
import { RowSource } from "./deciderow.js";
import type { CallOptions } from "./endpoints.js";
import { ConditionFailed, OutcomeUnknown, Problem, Unavailable } from "./errors.js";
import type { AnyEvent, NewEvent, Recorded } from "./events.js";
import { runCommand } from "./fold.js";
import { Folded, type StateSource } from "./folded.js";
import { Model, Stale } from "./model.js";
import { type TimerChange, type Writes, writesOf } from "./newtimer.js";
import { watch } from "./objects.js";
import { checkOptions } from "./options.js";
import { recorded } from "./record.js";
import { QueuePlace } from "./turns.js";
import { newId } from "./uuid.js";

/** Returns the current state of an aggregate, and the position at which it was read. */
export async function load<E extends AnyEvent, S>(
  cluster: Cluster,
  aggregate: Aggregate<E, S>,
  options: LoadOptions,
): Promise<Loaded<S>> {
  checkOptions("load", options, ["streams", "query", "failOnErased", "signal"]);
  const source = new Folded(cluster, { ...options, aggregate }, false);
  source.model.inSession = true;
  await source.refresh(true);
  return { state: source.held.state, position: source.model.place.position, read: source.model.encode() };
}

/** Returns the selected events that were appended since a read. */
export async function missed<E extends AnyEvent>(
  cluster: Cluster,
  read: string,
  options: CallOptions,
): Promise<Missed<E>> {
  checkOptions("missed", options, ["signal"]);
  const model = Model.continuing(cluster, read, options.signal);
  try {
    return { events: (await model.read()) as Recorded<E>[], read: model.encode() };
  } catch (error) {
    if (!(error instanceof Stale)) throw error;
    const detail =
      "the selected events were erased, deleted or upcast since the read, or the log was restored: load the state again";
    throw new ConditionFailed({ type: "urn:cairn:error:condition-failed", title: "Stale read", status: 409, detail });
  }
}

export function sourceOf<E extends AnyEvent, S>(cluster: Cluster, decider: AnyDecider<E, S>): StateSource<S> {
  const all: Partial<
    Decider<E, S, unknown, TimerChange> & AggregateDecider<E, S, TimerChange> & RowDecider<E, S, TimerChange>
  > = decider;
  checkOptions("decide", all, [
    "streams",
    "query",
    "begin",
    "fold",
    "aggregate",
    "row",
    "linearizable",
    "failOnErased",
    "decide",
    "tries",
    "settles",
    "signal",
  ]);
  if (all.aggregate instanceof Aggregate && (all.fold || all.begin !== undefined))
    throw new TypeError("decide: aggregate cannot be combined with begin or fold");
  if (all.row && (!all.fold || all.row.projection)) {
    if (
      [all.streams, all.query, all.begin, all.fold, all.aggregate].some((option) => option !== undefined) ||
      all.failOnErased
    )
      throw new TypeError("decide: row cannot be combined with streams, query, begin, fold, aggregate or failOnErased");
    return new RowSource(cluster, all.row, all.signal);
  }
  const local = !all.linearizable && !all.settles?.length && (all.tries ?? 2) > 1;
  return new Folded(cluster, decider as Decider<E, S> | AggregateDecider<E, S>, local);
}

/** The events and timers of a decision, or why the command is rejected. */
interface Outcome extends Writes {
  refusal?: unknown;
}

export async function outcomeOf<E extends AnyEvent, S>(
  decider: AnyDecider<E, S>,
  source: StateSource<S>,
): Promise<Outcome> {
  const folded = source.held.state;
  const isModified = watch(folded);
  try {
    const [state, decided] = await runCommand<E, S, TimerChange>((given) => decider.decide(given), source.held);
    source.held.state = state;
    const writes = writesOf(decided);
    return source.record ? { ...writes, events: recorded(writes.events, source.record) } : writes;
  } catch (refusal) {
    return { ...writesOf([]), refusal };
  } finally {
    source.modified = !Object.is(source.held.state, folded) || isModified(); // the state is replaced by a copy if `decide` modifies a shared object
  }
}

/**
 * Reads, decides and appends, and starts again after a conflict. The first read may be local and therefore stale, which the append's
 * conditions detect. If they are not evaluated, as when there are no events, a linearizable read confirms the result.
 */
export async function decide<E extends AnyEvent, S>(
  cluster: Cluster,
  appends: Appends,
  decider: AnyDecider<E, S>,
): Promise<Decision<S>> {
  const source = sourceOf(cluster, decider);
  const { model } = source;
  const { settles = [], tries = 30, signal } = decider;
  const patience = decider.tries === undefined ? Date.now() + cluster.settings.retryFor : 0;
  let tried = 0;
  const mayTryAgain = () => tried < tries || Date.now() < patience;
  const queued = new QueuePlace(cluster.turns);
  let outcome: Outcome | undefined;
  try {
    for (let conflicts = 0; ;) {
      const begun = performance.now();
      if ((await source.refresh(!outcome)) || !outcome) {
        tried++;
        outcome = await outcomeOf(decider, source);
      }
      const { state } = source.held;
      const decided: readonly NewEvent[] = outcome.events;
      const ownIds = decided.every((event) => event.id !== undefined);
      // Reread linearizably if no condition may catch a stale read: without events, or if the IDs may mark a duplicate append.
      if (model.local && (decided.length === 0 || ownIds)) {
        model.local = false;
        continue;
      }
      if ("refusal" in outcome) throw outcome.refusal;
      if (decided.length === 0) return { state, appended: undefined, position: model.place.position };
      const contested = queued.hasQueued || !mayTryAgain() ? undefined : model.contested(decided);
      if (contested !== undefined) {
        await queued.takeTurn(contested, signal); // wait behind this client's other `decide` calls for the same events
        continue;
      }
      // With explicit IDs, another caller may append identical events. The key distinguishes its append from a retry.
      const key = ownIds ? newId() : undefined;
      try {
        const circumstances = { stream: model.first, conditions: source.conditions(), settles, read: model.place };
        const { append, place } = appendBody(cluster, outcome, circumstances);
        const appended = await appends.untilKnown(append, { key, place, signal, settles }, model.conflictIsFinal);
        return { state, appended, position: Math.max(model.place.position, appended.last_position) };
      } catch (error) {
        if (error instanceof OutcomeUnknown || error instanceof Unavailable || signal?.aborted) throw error;
        if (model.local) {
          model.local = false;
          if (!(error instanceof Problem) || error.document.status !== 409) {
            outcome = { ...writesOf([]), refusal: error }; // rejected before the conditions were evaluated
            continue;
          }
        }
        if (!(error instanceof ConditionFailed) || !mayTryAgain()) throw error;
        outcome = undefined;
        conflicts++;
        const took = performance.now() - begun;
        const waited = await queued.takeTurn(model.keyOf(error.document.stream), signal);
        if (!waited && conflicts > 1) await spreadOut(conflicts, took, signal);
      }
    }
  } finally {
    queued.leave();
  }
}

/** The longest backoff, as a multiple of the duration of an attempt. */
const crowd = 16;

/**
 * Backs off after a conflict with another client. The pause shrinks with each conflict, because newer decisions would
 * otherwise starve this one.
 */
function spreadOut(conflicts: number, took: number, signal: AbortSignal | undefined): Promise<void> {
  return pause(Math.random() * Math.min(took * Math.max(crowd / conflicts, 1), 1_000), signal);
}
