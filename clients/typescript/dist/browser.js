// The client for browsers.
import { Client } from "./cairn.js";
import { FetchTransport } from "./fetch.js";
export * from "./exports.js";
const platform = {
    defaults: () => ({ nodes: globalThis.location?.origin ?? [] }),
    transport: () => new FetchTransport(),
    checkpoint: (name) => ({
        load: () => localStorage.getItem(name) ?? undefined,
        save: (place) => localStorage.setItem(name, place),
    }),
};
/** A client of one cluster. By default, it connects to the page's origin. */
export class Cairn extends Client {
    constructor(options) {
        super(platform, options);
    }
}
