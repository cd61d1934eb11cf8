import type * as api from "./api.js";
interface Timers {
    timer(id: string): Promise<api.Timer>;
    cancelTimer(id: string): Promise<api.Timer>;
}
/** Replaces a timer. The key of the replacement is derived from `id`, so the cluster stores at most one. */
export declare function reschedule(timers: Timers, id: string, time: {
    at: string;
} | {
    in: string;
}, setTimer: (key: string, replaces?: string) => Promise<api.TimerSet>): Promise<api.TimerSet>;
export {};
