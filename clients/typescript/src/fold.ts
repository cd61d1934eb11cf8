import type { Aggregate } from "./aggregate.js";
import { createState, type Guard, guardShared, guardValue, type StateFactory } from "./begin.js";
import type { AnyModel, Decider } from "./decider.js";
import { Erased } from "./errors.js";
import type { AnyEvent, NewEvent, Recorded } from "./events.js";
import { copyJson } from "./json.js";
import { isObject, isPlain, isReference, reachable, watch } from "./objects.js";
import { type Snapshot, snapshotOfTwin } from "./snapshot.js";
import { preserving } from "./state.js";

/** The state of one decision while events are applied to it. It does no I/O, so the test kit uses it too. */
export class Fold<E extends AnyEvent, S> {
  state = undefined as S;
  /** The state after the last call of `apply`, if it belongs to an aggregate and can be cached. */
  snapshot: Snapshot<S> | undefined;
  readonly aggregate: Aggregate<E, S> | undefined;
  /** The initial state, if the application passed a value rather than a factory. Other `decide` calls may share its objects. */
  readonly shared: S | undefined;
  /** Reports whether a callback has modified a class instance in the initial state, which then cannot be used for a retry. */
  readonly beginIsLost: () => boolean;
  readonly guard: Guard;
  readonly #create: (() => S) | undefined;
  readonly #reducer: Pick<Decider<E, S>, "fold">;
  readonly #failOnErased: boolean;
  #initial = true;

  constructor(model: AnyModel<E, S>) {
    this.aggregate = "aggregate" in model && !("fold" in model && model.fold) ? model.aggregate : undefined;
    const reducer = this.aggregate ?? (model as Decider<E, S>);
    if (!reducer.fold) throw new TypeError("a decision needs fold, aggregate or row");
    if (typeof reducer.begin === "function") this.#create = () => createState(reducer as { begin: StateFactory<S> });
    else this.shared = reducer.begin;
    this.beginIsLost = watch(this.shared);
    this.guard = this.aggregate?.guard ?? (this.#create ? guardShared(this.#create, false) : guardValue(this.shared));
    this.#reducer = reducer;
    this.#failOnErased = model.failOnErased ?? false;
  }

  /** Whether the initial state can always be recovered for a retry, because it shares no class instances. */
  get restartable(): boolean {
    return [...reachable(this.shared, isObject).keys()].every(isPlain);
  }

  /** Starts or restarts from a cached state, or from the initial one. */
  start(cached?: Snapshot<S>): void {
    const create = cached?.copy ?? this.#create;
    this.state = create ? create() : (this.shared as S);
    this.snapshot = cached ?? (this.aggregate && { copy: this.aggregate.begin });
    this.#initial = !cached;
  }

  async apply(events: readonly Recorded[]): Promise<void> {
    if (events.length === 0 && !this.#initial) return;
    const before = this.snapshot;
    const clone = this.aggregate?.clone;
    // The events are folded a second time into a separate state for the cache. That pass needs copies, because the fold
    // may keep or modify an event's data.
    const copies = before ? copyJson(events) : [];
    const state = await this.#reduce(this.state, events);
    this.state = state;
    this.#initial = false;
    if (!before) return;
    if (isReference(state)) this.snapshot = snapshotOfTwin(state, await this.#reduce(before.copy(), copies), clone);
    else this.snapshot = { copy: () => state };
  }

  async #reduce(from: S, events: readonly Recorded[]): Promise<S> {
    const check = this.guard();
    let state = from;
    try {
      for (const event of events) {
        if (this.#failOnErased && event.erased) throw new Erased(event);
        // Protect the shared initial state at every event, not just the first, because `fold` may return it to reset the state.
        const next = preserving(this.shared, () => this.#reducer.fold(state, event as Recorded<E>));
        state = next instanceof Promise ? await next : next;
      }
    } finally {
      check(false);
    }
    return state;
  }
}

/** Calls `decide`, and returns the possibly modified state and the new events. It undoes changes to the shared initial state. */
export async function runCommand<E extends AnyEvent, S, T = never>(
  decide: Decider<E, S, S, T>["decide"],
  { state, shared, guard }: { state: S; shared?: S | undefined; guard?: Guard },
): Promise<[S, readonly (NewEvent<E> | T)[]]> {
  const withState = (events: readonly (NewEvent<E> | T)[]): [S, readonly (NewEvent<E> | T)[]] => {
    if (!Array.isArray(events))
      throw new TypeError("decide must return an array of events, or [] if there is nothing to do");
    return [state, events];
  };
  const check = guard?.();
  let awaited = false;
  try {
    const result = preserving(shared, () => {
      const events = decide(state);
      return "then" in Object(events)
        ? Promise.resolve(events).then(withState)
        : withState(events as readonly (NewEvent<E> | T)[]);
    });
    if (!(result instanceof Promise)) return result;
    result.catch(() => undefined); // avoids an unhandled rejection if `check` throws before the await
    check?.(false);
    awaited = true;
    return await result;
  } finally {
    check?.(awaited);
  }
}
