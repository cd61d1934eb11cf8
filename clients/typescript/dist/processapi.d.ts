import type { AnyEvent, NewEvent, Recorded } from "./events.js";
import type { IfJsonChanges, Json } from "./json.js";
/** An attempt to do a step. */
export interface Step {
    /**
     * The same each time the step is done. Send it along, so that receivers recognise repetitions. It is the
     * id of the step's event.
     */
    readonly key: string;
    /** 1 if no earlier attempt has failed. */
    readonly attempt: number;
    /** Events for other streams. They are appended together with the result. */
    readonly also: NewEvent[];
    /** Aborted when the work has to end, or another worker has the process. */
    readonly signal: AbortSignal;
}
/** The events of `E` that may have the type `T`. */
type OfType<E extends AnyEvent, T> = E extends AnyEvent ? [T & E["type"]] extends [never] ? never : Recorded<E> : never;
/**
 * What the function of a process does. `B` is the type of the event that begins it, and `H` that of the events
 * that it hears. Await each call before the next one.
 *
 * When the process goes to sleep, or a step is to be done again later, the call throws an exception that is no
 * {@link Failure}. So `finally` blocks run. Catching it changes nothing: all later calls of this run throw it, too.
 */
export interface Process<B extends AnyEvent = AnyEvent, H extends AnyEvent = AnyEvent> {
    /** The event with which the process began. After `restart`, its data is the state. */
    readonly begun: Recorded<B>;
    /**
     * Does a step, and appends what it returns as an event of this type. If there is one already, `do` only
     * returns its data. They come as JSON has them: a `Date` is a text, and `undefined` is `null`.
     *
     * If the step throws a {@link Failure}, so does `do`, also when the function runs again. So it does if the step
     * returns nothing, and a guard refuses its `also`. After any other exception the step is done again, later each time.
     */
    do<T>(type: IfJsonChanges<T, string>, step: (step: Step) => T | Promise<T>): Promise<Json<T>>;
    /** Does a step whose result JSON leaves as it is. */
    do<T>(type: string, step: (step: Step) => T | Promise<T>): Promise<T>;
    /**
     * `do` for a step that must not be done twice. If its worker crashes, or it throws an exception, the process
     * waits for a person, who finds out whether the step has happened. {@link RetryIn} says that it has not.
     */
    doOnce<T>(type: IfJsonChanges<T, string>, step: (step: Step) => T | Promise<T>): Promise<Json<T>>;
    /** `doOnce` for a step whose result JSON leaves as it is. */
    doOnce<T>(type: string, step: (step: Step) => T | Promise<T>): Promise<T>;
    /**
     * Registers a compensation. If the function throws a {@link Failure}, compensations run in reverse order. Calling this
     * inside a step parks the process, because a replay skips completed steps and would lose the registration.
     */
    onFailure(type: string, step: (step: Step) => unknown): void;
    /**
     * Gives the next wait or sleep a name: `await p.named("trial").sleep("14d")`. After a deploy the nodes then know which
     * wait is which, whatever their limits are. All rounds of a loop have the same name. It needs nodes of release 0.5.
     */
    named(name: string): this;
    /**
     * Returns the next event of these types. Each event since the process began is returned once, also if it came
     * before the wait.
     */
    wait<T extends H["type"]>(types: T | readonly T[]): Promise<OfType<H, T>>;
    /** Returns undefined if no such event comes in time: within a duration such as `15m`, or until a date. */
    wait<T extends H["type"]>(types: T | readonly T[], time: string | Date): Promise<OfType<H, T> | undefined>;
    /** Waits for a duration such as `15m`, or until a date. */
    sleep(time: string | Date): Promise<void>;
    /** Waits until a row of a projection fulfils a condition such as `state.left > 0`, and returns its state. */
    waitRow<S = unknown>(projection: string, key: string, where: string): Promise<S>;
    /** Returns undefined if the row doesn't fulfil it in time. */
    waitRow<S = unknown>(projection: string, key: string, where: string, time: string | Date): Promise<S | undefined>;
    /** Returns the time of the last step or wait, or that of `begun`. It is the same each time the function comes here. */
    now(): Date;
    /**
     * Reports whether a change of the program is in force. It is false where the process has been already, and true from
     * there on. So a step that is added to a loop is not done for the rounds that are past.
     */
    fromNowOn(name: string): Promise<boolean>;
    /**
     * Begins the function anew, with this state as the data of `begun`, and without the steps that were done. Use it
     * after some thousand steps, because a process reads all of them each time it wakes.
     */
    restart(state: B["data"]): Promise<never>;
}
export {};
