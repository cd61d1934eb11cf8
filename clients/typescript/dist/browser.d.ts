import { Client, type Options } from "./cairn.js";
export * from "./exports.js";
/** A client of one cluster. By default, it connects to the page's origin. */
export declare class Cairn extends Client {
    constructor(options?: string | Options);
}
