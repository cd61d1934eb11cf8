import { Aggregate } from "./aggregate.js";
import type { AnyModel, Decider } from "./decider.js";
import { type AnyEvent, type NewEvent } from "./events.js";
import { type TimerChange, type Write } from "./newtimer.js";
/** A command handler under test, with its given events. */
export interface Given<E extends AnyEvent, S> {
    /** Sets the command under test: the `decide` function of the decider. */
    when(decide: Decider<E, S, S, TimerChange>["decide"]): Scenario<E>;
}
/** Assertions about a command. Await them. */
export interface Scenario<E extends AnyEvent> {
    /**
     * Asserts the new events: their type and data, and any other member that the expected event sets. `expected` must also
     * list the timers that the command sets or cancels.
     */
    thenEvents(expected: readonly Write<E>[]): Promise<void>;
    /** Asserts that the command, or `failOnErased`, throws an error of this class or with a matching message. */
    thenThrows(expected: RegExp | (new (...args: never[]) => Error)): Promise<void>;
}
/** Marks a given event as erased, so that `fold` receives it with `erased` set and null as its data. */
export declare function erased<const T extends AnyEvent>(event: T): T;
/**
 * Starts a test of a decider. As in a cluster, the events get positions, versions and times, their data passes through
 * JSON, and `fold` receives only those that `streams` or `query` select. Each test runs twice to detect impure functions.
 * Without `streams` and `query`, `fold` receives all given events. A test fails if `fold` throws, or if nodes would reject
 * the events for a reason other than schemas, guards and permissions.
 */
export declare function given<E extends AnyEvent, S>(model: Aggregate<E, S> | AnyModel<E, S>, history: readonly NoInfer<NewEvent<E>>[]): Given<E, S>;
