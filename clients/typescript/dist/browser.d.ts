import { Client, type Options } from "./cairn.js";
import type { AnyEvent } from "./events.js";
export * from "./exports.js";
/** A client of one cluster. By default, it connects to the page's origin. */
export declare class Cairn<Events extends AnyEvent = AnyEvent> extends Client<Events> {
    constructor(options?: string | Options);
}
