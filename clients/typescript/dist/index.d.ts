import { Client, type Options } from "./cairn.js";
export * from "./exports.js";
/**
 * A client of one cluster, such as `new Cairn("http://127.0.0.1:7010")`. Options default to CAIRN_NODE, CAIRN_TOKEN and
 * CAIRN_CA.
 */
export declare class Cairn extends Client {
    constructor(options?: string | Options);
}
