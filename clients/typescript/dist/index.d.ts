import { Client, type Options } from "./cairn.js";
import type { AnyEvent } from "./events.js";
export * from "./exports.js";
/**
 * A client of one cluster, such as `new Cairn("http://127.0.0.1:7010")`. Options default to CAIRN_NODE, CAIRN_TOKEN and
 * CAIRN_CA. `Events` is the type of the events that appends accept.
 */
export declare class Cairn<Events extends AnyEvent = AnyEvent> extends Client<Events> {
    constructor(options?: string | Options);
}
