import type { Aggregate } from "./aggregate.js";
import type * as api from "./api.js";
import type { Cluster } from "./cluster.js";
import type { AggregateDecider, Decider, DecisionModel } from "./decide.js";
import { Erased, Unavailable } from "./errors.js";
import { type AnyEvent, queryOf, type Recorded } from "./events.js";
import { Model, Rewritten } from "./model.js";
import { isPlain, preserving, watch } from "./state.js";

/** The state of one decision, and the append conditions that validate it. */
export interface StateSource<S> {
  state: S;
  /** `decide` has modified the state, so it is no longer the fold of the events. */
  modified: boolean;
  readonly model: Model;
  /** Brings the state up to date, and reports whether it changed. `needed` means that `decide` runs in any case. */
  refresh(needed: boolean): Promise<boolean>;
  conditions(): api.Condition[];
}

/** A state that the client folds from events. */
export class Folded<E extends AnyEvent, S> implements StateSource<S> {
  state: S;
  modified = false;
  readonly model: Model;
  readonly #folding: DecisionModel<E, S>;
  readonly #aggregate: Aggregate<E, S> | undefined;
  readonly #key: string;
  readonly #beginIsLost: () => boolean;

  constructor(cluster: Cluster, given: Decider<E, S> | Omit<AggregateDecider<E, S>, "decide">, local: boolean) {
    const { streams = [], query = [], failOnErased = false, signal } = given;
    const chosen = "length" in query && query.length === 0 ? undefined : queryOf(query);
    if (streams.length === 0 && !chosen) throw new TypeError("a decision needs streams or a query to depend on");
    const aggregate = hasFold<E, S>(given) ? undefined : given.aggregate;
    if (!hasFold(given) && !aggregate) throw new TypeError("a decision needs fold, aggregate or row");
    this.#aggregate = aggregate;
    // The initial state of an aggregate is never shared, so it needs no protection.
    this.#folding = aggregate
      ? { begin: undefined as S, fold: aggregate.fold, failOnErased }
      : (given as Decider<E, S>);
    this.#key = aggregate ? JSON.stringify([cluster.id, streams, chosen, failOnErased]) : "";
    this.#beginIsLost = watch(this.#folding.begin); // class instances in it are not restored
    this.model = new Model(cluster, streams, chosen, signal);
    this.state = this.#start();
    this.model.local = local && this.model.mayReadLocally() && isPlain(this.#folding.begin);
  }

  /** Rewinds the model, and returns the cached or the initial state. */
  #start(): S {
    const cached = this.#aggregate?.get(this.#key);
    this.model.reset(cached?.cursor);
    this.modified = false;
    if (cached) return cached.state;
    return this.#aggregate ? this.#aggregate.begin() : this.#folding.begin;
  }

  async refresh(needed: boolean): Promise<boolean> {
    const { model } = this;
    for (let restarted = false; ; restarted = true) {
      let why = "decide modified the state";
      try {
        const events = await model.read();
        const changed = restarted || events.length > 0;
        if (!this.modified) {
          this.state = await foldEvents(this.#folding, this.state, events);
          if (!model.unchecked) this.#aggregate?.put(this.#key, this.state, model.cursor);
          return changed;
        }
        if (!changed && !needed) return false;
      } catch (error) {
        if (error instanceof Unavailable || model.signal?.aborted) throw error;
        this.#aggregate?.drop(this.#key);
        // Stale state may have caused the error. The next read is complete and linearizable.
        if (!model.provisional && !(error instanceof Rewritten)) throw error;
        why = "events were erased, deleted or upcast";
      }
      if (this.#beginIsLost())
        throw new TypeError(
          `cannot retry: ${why}, and begin cannot be restored; leave the state unchanged or use an aggregate`,
        );
      this.state = this.#start();
    }
  }

  conditions(): api.Condition[] {
    return this.model.conditions();
  }
}

/** Reports whether a decider has its own fold. */
export function hasFold<E extends AnyEvent, S>(decider: object): decider is Decider<E, S> {
  return "fold" in decider && decider.fold !== undefined;
}

/** Returns the state after the events, without modifying `decider.begin`. */
export async function foldEvents<E extends AnyEvent, S>(
  decider: DecisionModel<E, S>,
  from: S,
  events: readonly Recorded[],
): Promise<S> {
  let state = from;
  for (const event of events) {
    if (decider.failOnErased && event.erased) throw new Erased(event);
    // Checked for every event, because a fold may return `begin` to reset the state.
    const next = preserving(decider.begin, () => decider.fold(state, event as Recorded<E>));
    state = next instanceof Promise ? await next : next;
  }
  return state;
}
