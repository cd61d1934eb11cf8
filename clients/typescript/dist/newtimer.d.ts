import type * as api from "./api.js";
import type { AnyEvent, NewEvent } from "./events.js";
/** The events that stop a timer, such as `{ type: "HoldPaid" }`. The default stream is that of the append. */
export type Unless = Pick<NewEvent, "type" | "stream"> | readonly Pick<NewEvent, "type" | "stream">[];
/** A timer to set atomically with an append. Events without a stream, and `version`, refer to the append's stream. */
export interface NewTimer {
    /** A date, or a duration such as `15m`. */
    when: Date | string;
    events: NewEvent | readonly NewEvent[];
    /**
     * Stops the timer if one of these events is appended after this append, even if it is deleted later. Requires cluster
     * version 10.
     */
    unless?: Unless | undefined;
    /**
     * Fires only if the streams of the timer's events receive no other event after this append, and are not deleted. This
     * suits a timeout for inactivity. Requires cluster version 10.
     */
    noLaterEvents?: boolean | undefined;
    /** The version that the stream must have when the timer fires. */
    version?: number | undefined;
    /** Further conditions, which are also checked when the timer fires. */
    conditions?: readonly api.Condition[] | undefined;
    /** Determines the timer's ID, as in `appendAt`. If another timer has this key, the append throws `IdReused`. */
    key?: string | undefined;
}
/**
 * Sets a timer, or cancels the one with an ID, atomically with the events beside which `decide` or a `work` handler returns
 * it. Cancelling requires cluster version 10, and skips a timer that has finished or does not exist.
 */
export type TimerChange = {
    timer: NewTimer;
} | {
    cancelTimer: string;
};
/** One element of the result of `decide` or of a `work` handler. */
export type Write<E extends AnyEvent = AnyEvent> = NewEvent<E> | TimerChange;
/** Everything that one append writes. */
export interface Writes {
    readonly events: readonly NewEvent[];
    readonly timers: readonly NewTimer[];
    readonly cancelTimers: readonly string[];
}
/** Recognizes a timer change. The result of `appendAt` is none, although it also has the member `timer`. */
export declare function isTimerChange(value: unknown): value is TimerChange;
/** Sorts the result of a callback by kind. */
export declare function writesOf(all: readonly Write[]): Writes;
/**
 * Validates a timer's options, and returns all its conditions. `events` are its events, `stream` is the append's stream,
 * and `own` is as in `noLaterEventsIn`.
 */
export declare function timerConditions(timer: NewTimer, events: readonly api.NewStreamEvent[], stream: string | undefined, own?: ReadonlySet<string>): api.Condition[];
/**
 * Returns the conditions that none of the events is appended. Their order is canonical, because a rescheduled timer
 * continues only an identical condition.
 */
export declare function unlessConditions(unless: Unless | undefined, defaultStream: string | undefined): api.Condition[];
/**
 * Returns the conditions that the streams of a timer's events remain unchanged. `own` has the streams that the append reads
 * or writes, if they are known. The test kit omits it, and gets no warning.
 */
export declare function noLaterEventsIn(events: readonly api.NewStreamEvent[], own?: ReadonlySet<string>): api.Condition[];
