import { Aggregate } from "./aggregate.js";
import type * as api from "./api.js";
import type { Appends } from "./appends.js";
import { pause } from "./attempt.js";
import type { Cluster } from "./cluster.js";
import { type RowKey, RowSource } from "./deciderow.js";
import { ConditionFailed, OutcomeUnknown, Problem, Unavailable } from "./errors.js";
import type { AnyEvent, NewEvent, Recorded } from "./events.js";
import { Folded, hasFold, type StateSource } from "./folded.js";
import { complete, newId } from "./ids.js";
import { rewriting } from "./model.js";
import { checkOptions } from "./options.js";
import { answering, type Delivery, latest, settling } from "./settling.js";
import { preserving, watch } from "./state.js";
import { QueuePlace } from "./turns.js";

/** A decision that depends on events. `S` is the state that they are folded into. */
export interface Decider<E extends AnyEvent, S> {
  /**
   * The decision depends on all events of these streams, which need not exist. New events without a
   * stream go to the first one.
   */
  streams?: readonly string[];
  /**
   * It also depends on all events that one of these items matches. `{ items, streams }` and
   * `{ items, category }` look only there.
   */
  query?: readonly api.QueryItem[] | api.Query;
  /**
   * The state before the first event. Decisions can share it: if a callback modifies its plain objects, arrays, maps, sets
   * or dates, the decision continues with copies, and the originals are restored. Class instances are not protected.
   */
  begin: S;
  /** Returns the state after an event. It must not modify a class instance that is part of `begin`. */
  fold: (state: S, event: Recorded<E>) => S | Promise<S>;
  /**
   * Throws `Erased` at an event whose data were erased. Without it, `fold` gets such an event, with
   * `erased` set and null as its data.
   */
  failOnErased?: boolean;
  /**
   * Returns the events to append; none = there is nothing to do. It may be called several times, so
   * it must have no side effects. If it modifies the state, a retry reads and folds all events again.
   * It must not modify `#private` fields, because that cannot be detected.
   */
  decide: (state: S) => readonly NewEvent<E>[] | Promise<readonly NewEvent<E>[]>;
  /**
   * How many decisions may fail because other events were appended meanwhile. Left out: 30, and more
   * until `retryFor` is over.
   */
  tries?: number;
  /** Events of groups that the append answers. The handler of `work` gets what this needs. */
  settles?: readonly Delivery[];
  /**
   * Makes every read linearizable. By default the first read is local, which saves a quorum round, so the callbacks may
   * first see a state that lacks recent writes of other clients, but nothing that this client has written or read. The
   * outcome is never based on such a state. `row`, `settles` and `tries: 1` imply this option.
   */
  linearizable?: boolean;
  signal?: AbortSignal;
}

/** A decision whose state an aggregate folds and caches. */
export interface AggregateDecider<E extends AnyEvent, S> extends Omit<Decider<E, S>, "begin" | "fold"> {
  aggregate: Aggregate<E, S>;
}

/** A decision whose state is a row, or the projection's `init` if there is no such row. */
export interface RowDecider<E extends AnyEvent, S> extends Omit<Decider<E, S>, keyof DecisionModel<E, S>> {
  /** The projection must be keyed by stream. The decision depends on that stream, and throws `RowStopped` if the row has failed. */
  row: RowKey;
}

export type AnyDecider<E extends AnyEvent, S> = Decider<E, S> | AggregateDecider<E, S> | RowDecider<E, S>;

/** Selects the events that `load` folds. */
export type LoadOptions = Pick<Decider<AnyEvent, unknown>, "streams" | "query" | "failOnErased" | "signal">;

/** The part of a decider that selects events and folds them into a state. Several commands can share it. */
export type DecisionModel<E extends AnyEvent, S> = Pick<
  Decider<E, S>,
  "streams" | "query" | "begin" | "fold" | "failOnErased"
>;

/** What was decided. */
export interface Decision<S> {
  /** On which the decision is based. */
  state: S;
  /** The response to the append; undefined = there was nothing to do. */
  appended: api.Appended | undefined;
}

/** Returns the current state of an aggregate, and the position at which it was read. */
export async function load<E extends AnyEvent, S>(
  cluster: Cluster,
  aggregate: Aggregate<E, S>,
  options: LoadOptions,
): Promise<{ state: S; position: number }> {
  checkOptions("load", options, ["streams", "query", "failOnErased", "signal"]);
  const source = new Folded(cluster, { ...options, aggregate }, false);
  await source.refresh(true);
  return { state: source.state, position: source.model.place.position };
}

function sourceOf<E extends AnyEvent, S>(cluster: Cluster, decider: AnyDecider<E, S>): StateSource<S> {
  const all: Partial<Decider<E, S> & AggregateDecider<E, S> & RowDecider<E, S>> = decider;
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

/** The events of a decision, or why the command is rejected. */
interface Outcome<E extends AnyEvent> {
  events: readonly NewEvent<E>[];
  refusal?: unknown;
}

async function outcomeOf<E extends AnyEvent, S>(
  decider: AnyDecider<E, S>,
  source: StateSource<S>,
): Promise<Outcome<E>> {
  const folded = source.state;
  const isModified = watch(folded);
  const begin = hasFold<E, S>(decider) ? decider.begin : (undefined as S);
  try {
    const [state, events] = await runCommand<E, S>({ begin, decide: (given) => decider.decide(given) }, folded);
    source.state = state;
    return { events };
  } catch (refusal) {
    return { events: [], refusal };
  } finally {
    source.modified = !Object.is(source.state, folded) || isModified(); // modifying a part of begin yields a copy
  }
}

/**
 * Reads, decides and appends, and starts again after a conflict. Only the conditions of an append validate a local read,
 * so any outcome for which the cluster has not evaluated them is confirmed by a linearizable read.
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
  let outcome: Outcome<E> | undefined;
  try {
    for (let conflicts = 0; ; ) {
      const begun = performance.now();
      if ((await source.refresh(!outcome)) || !outcome) {
        tried++;
        outcome = await outcomeOf(decider, source);
      }
      const { state } = source;
      const decided: readonly NewEvent<E>[] = outcome.events;
      const ownIds = decided.every((event) => event.id !== undefined);
      // Events with the caller's ids may duplicate an earlier append, which succeeds regardless of the conditions.
      if (model.local && (decided.length === 0 || ownIds)) {
        model.local = false;
        continue;
      }
      if ("refusal" in outcome) throw outcome.refusal;
      if (decided.length === 0) return { state, appended: undefined };
      const contested = queued.hasQueued || !mayTryAgain() ? undefined : model.contested(decided);
      if (contested !== undefined) {
        await queued.takeTurn(contested, signal); // it must not overtake those that wait
        continue;
      }
      // If all ids are the program's own, another program may append exactly the same. The key tells
      // them apart.
      const key = ownIds ? newId() : undefined;
      try {
        const added = complete(cluster, answering(settles, decided), model.first, true);
        const append = { events: added, conditions: source.conditions(), ...settling(settles) };
        const place = latest(cluster.history, model.place, settles);
        return { state, appended: await appends.untilKnown(append, { key, place, signal, settles }) };
      } catch (error) {
        if (error instanceof OutcomeUnknown || error instanceof Unavailable || signal?.aborted) throw error;
        if (model.local) {
          model.local = false;
          const problem = error instanceof Problem ? error : undefined;
          if (problem?.code === "forbidden" || rewriting.includes(problem?.document.stream ?? "")) {
            // The conditions on system streams failed, as they often do while streams expire, or a node before
            // release 0.6 does not permit them.
            cluster.localAfter = Date.now() + 1_000;
            continue;
          }
          if (problem?.document.status !== 409) {
            outcome = { events: [], refusal: error }; // rejected before the conditions were evaluated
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

/** Returns the state after `decider.decide`, which may have modified it, and the new events. */
export async function runCommand<E extends AnyEvent, S>(
  decider: Pick<Decider<E, S>, "begin" | "decide">,
  state: S,
): Promise<[S, readonly NewEvent<E>[]]> {
  const withState = (events: readonly NewEvent<E>[]): [S, readonly NewEvent<E>[]] => {
    if (!Array.isArray(events))
      throw new TypeError("decide must return an array of events, or [] if there is nothing to do");
    return [state, events];
  };
  return preserving(decider.begin, () => {
    const events = decider.decide(state);
    return "then" in Object(events)
      ? Promise.resolve(events).then(withState)
      : withState(events as readonly NewEvent<E>[]);
  });
}

/** For how many tries of other programs a decision pauses at most. */
const crowd = 16;

/**
 * Pauses after a try that took so long and lost against another program. The pause shrinks with each
 * conflict: if it grew, newer decisions would win for ever.
 */
function spreadOut(conflicts: number, took: number, signal: AbortSignal | undefined): Promise<void> {
  return pause(Math.random() * Math.min(took * Math.max(crowd / conflicts, 1), 1_000), signal);
}
