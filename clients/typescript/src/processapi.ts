// The interface that the function of a process uses.
import type { AnyDecider } from "./decider.js";
import type { AnyEvent, NewEvent, Recorded } from "./events.js";
import type { IfJsonChanges, Json } from "./json.js";

/** One attempt of a step. */
export interface Step<A extends AnyEvent = AnyEvent> {
  /** An idempotency key for external services, which is the same in every attempt. It is the ID of the step's event. */
  readonly key: string;
  /** The attempt number, starting at 1. */
  readonly attempt: number;
  /** Add events for other streams here to append them atomically with the result. */
  readonly also: NewEvent<A>[];
  /** Includes everything that the process has appended or received so far. Pass it as `minPosition` to read those events. */
  readonly position: number;
  /** Aborted when the worker stops or loses its lease. */
  readonly signal: AbortSignal;
}

/** The events of `E` that may have the type `T`. */
type OfType<E extends AnyEvent, T> = E extends AnyEvent
  ? [T & E["type"]] extends [never]
    ? never
    : Recorded<E>
  : never;

/**
 * The operations of a durable workflow (process). `B` is the type of its start event, and `H` that of the events it can
 * wait for. `A` is the type of the events in `step.also`. Await each call before making the next.
 *
 * To suspend the process for a wait or a retry, a call throws an exception other than {@link Failure}, so `finally`
 * blocks run. Catching it has no effect, because all later calls of this run also throw.
 */
export interface Process<B extends AnyEvent = AnyEvent, H extends AnyEvent = AnyEvent, A extends AnyEvent = AnyEvent> {
  /** The event that started the process. After `restart`, its data is the state passed to that call. */
  readonly begun: Recorded<B>;
  /**
   * Runs a step and stores its result as an event of this type. A replay returns the stored result. Results pass
   * through JSON, so a `Date` becomes a string, and `undefined` becomes `null`.
   *
   * If the step throws a {@link Failure}, so does `do`, also in replays. The same happens if the step returns nothing
   * and a guard rejects its `also`. Any other exception causes a retry with backoff.
   */
  do<T>(type: IfJsonChanges<T, string>, step: (step: Step<A>) => T | Promise<T>): Promise<Json<T>>;
  /**
   * Runs a step and stores its result, or returns the stored result in a replay. A crash or an error can repeat the
   * step.
   */
  do<T>(type: string, step: (step: Step<A>) => T | Promise<T>): Promise<T>;
  /**
   * Like `do`, but runs the step at most once. After a crash or an exception, the process is parked until an operator
   * records the outcome. Throw {@link RetryIn} to declare that the step had no effect.
   */
  doOnce<T>(type: IfJsonChanges<T, string>, step: (step: Step<A>) => T | Promise<T>): Promise<Json<T>>;
  /** Like `do`, but runs the step at most once. If its outcome is unknown, the process is parked. */
  doOnce<T>(type: string, step: (step: Step<A>) => T | Promise<T>): Promise<T>;
  /**
   * Runs a step that handles a command, as the client's `decide` does. The decided events are appended atomically with the
   * step's result, and only if the state is unchanged. After a conflict, the step reads and decides again. It returns
   * whether it appended any events, also in a replay.
   *
   * The result is stored as an event of this type whatever the decision is, so the type must differ from those of the
   * decided events. A {@link Failure} of the decider, or a guard's rejection, throws a `Failure`. The decider cannot return
   * timers, because a process has waits for that. It requires cluster version 10.
   */
  decide<E extends AnyEvent, S>(type: string, decider: AnyDecider<E, S>): Promise<boolean>;
  /**
   * Registers a compensation. If the function throws a {@link Failure}, compensations run in reverse order. Calling this
   * inside a step parks the process, because a replay skips completed steps and would lose the registration.
   */
  onFailure(type: string, step: (step: Step<A>) => unknown): void;
  /**
   * Names the next wait or sleep, as in `await p.named("trial").sleep("14d")`, so that it keeps its identity across
   * deployments even if its limit changes. All iterations of a loop use the same name. It requires nodes of release 0.5
   * or later.
   */
  named(name: string): this;
  /**
   * Returns the next event of these types. Each event since the start of the process is returned once, even if it
   * preceded the wait.
   */
  wait<T extends H["type"]>(types: T | readonly T[]): Promise<OfType<H, T>>;
  /** Returns the next event of these types, or undefined after a duration such as `15m` or at a date. */
  wait<T extends H["type"]>(types: T | readonly T[], time: string | Date): Promise<OfType<H, T> | undefined>;
  /**
   * Waits for a duration such as `15m`, or until a date. In every wait, an RFC 3339 string is an absolute deadline. So is a
   * `Date` with the option `absoluteDates`. Without it, a `Date` that is whole seconds after the last result of `now` is relative:
   * it counts from the end of any steps that a deployment inserted before that call.
   */
  sleep(time: string | Date): Promise<void>;
  /** Waits until a projection's row satisfies a condition such as `state.left > 0`, and returns its state. */
  waitRow<S = unknown>(projection: string, key: string, where: string): Promise<S>;
  /** Returns the row's state once it satisfies the condition, or undefined on timeout. */
  waitRow<S = unknown>(projection: string, key: string, where: string, time: string | Date): Promise<S | undefined>;
  /** Returns the time of the last step or wait, or else of the start event. It is the same in every replay. */
  now(): Date;
  /**
   * Versions a code change. It returns false where the process had already passed before the deployment, and true
   * afterwards, so a step that is added to a loop does not run for past iterations.
   *
   * If a change calls it from several places, pass `iteration`: the counter of the affected loop, or 0 outside of loops.
   * The result then changes to true only when `iteration` differs from that of the previous call. Without it, loops are
   * inferred from the calling lines, and a conditional call or a helper function can look like the next iteration.
   */
  fromNowOn(name: string, options?: { iteration?: number }): Promise<boolean>;
  /**
   * Restarts the function with an empty history, and with `state` as the data of `begun`. Use it after a few thousand
   * steps, because every replay reads all of them.
   */
  restart(state: B["data"]): Promise<never>;
}
