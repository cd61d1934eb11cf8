import type * as api from "./api.js";
import type { Cluster } from "./cluster.js";
import { type AnyEvent } from "./events.js";
import type { Process } from "./processapi.js";
import { type Worker } from "./processrun.js";
import { type Handler, type WorkOptions } from "./work.js";
export interface ProcessOptions<B extends AnyEvent = AnyEvent, H extends AnyEvent = AnyEvent> extends Omit<WorkOptions<B | H>, "erased" | "inheritTags"> {
    /** The prefix of the tags that identify processes: `order` for `order:7`. Each tag runs only once. */
    key: string;
    /** The event type that starts a process. */
    begins: B["type"];
    /** The event types that a process can wait for. Keep a type here even after removing the last wait for it. */
    hears?: readonly H["type"][];
    /**
     * States that every `Date` deadline is absolute, so that no deployment moves it. Use it in new workflows, and write relative
     * deadlines as durations. It is off by default, because existing workflows compute relative deadlines from `now`.
     */
    absoluteDates?: boolean;
    /**
     * Requires the function to replay all recorded steps and waits before it does anything new. Otherwise the workflow is retried for
     * an hour, so that a worker with matching code can continue it, and is then parked. Declare changes with `fromNowOn` or `removed`.
     * Use it in all new workflows. It requires cluster version 11.
     */
    strict?: boolean;
    /**
     * What the function may skip in recorded histories, even if an awaited event has arrived: steps and compensations by type, and
     * waits and `fromNowOn` markers by name. It requires cluster version 11.
     */
    removed?: readonly string[];
}
/** The methods of the client that processes use. */
interface Client {
    group(name: string): Promise<api.Group>;
    request(method: "PUT", path: string, body: unknown): Promise<unknown>;
    work<E extends AnyEvent>(group: string, handle: Handler<E>, options: WorkOptions<E>): Promise<never>;
}
/** Creates or updates the consumer group that delivers the events of the processes. */
export declare function define<B extends AnyEvent, H extends AnyEvent>(cairn: Client, cluster: Cluster, name: string, options: ProcessOptions<B, H>): Promise<void>;
export declare function work<B extends AnyEvent, H extends AnyEvent, A extends AnyEvent>(cairn: Client, cluster: Cluster, name: string, run: (p: Process<B, H, A>) => unknown, options: ProcessOptions<B, H>): Promise<never>;
export declare function workerOf<B extends AnyEvent, H extends AnyEvent, A extends AnyEvent>(name: string, run: (p: Process<B, H, A>) => unknown, options: ProcessOptions<B, H>): Worker;
export {};
