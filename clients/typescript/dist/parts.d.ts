import type { Append } from "./erasures.js";
import type { NewEvent, Recorded } from "./events.js";
import type { AppendOptions } from "./index.js";
/** The event type for one part of an oversized value. The parts precede the event that refers to them. */
export declare const part = "PartSaved";
/** A reference to a value that is stored in parts. */
export interface Parts {
    readonly id: string;
    readonly count: number;
}
/** The maximum size of a value in one event, which leaves a margin below the limit of 1 MiB. */
export declare const largest = 1000000;
/** Reports whether nodes accept this JSON as event data. They reject unpaired surrogates. */
export declare function fits(json: string): boolean;
/** Appends an oversized value as several events, with `like` as their template. It is idempotent if `id` is given. */
export declare function appendParts(append: Append, stream: string, bytes: Uint8Array, like?: Omit<NewEvent, "type" | "id">, { id, ...options }?: AppendOptions & {
    id?: string;
}): Promise<Parts>;
/** Reassembles a value from events in log order. Returns undefined if parts are missing. */
export declare function joined({ id, count }: Parts, events: readonly Recorded[]): Uint8Array | undefined;
