// The client for browsers.
import { Client, type Options, type Platform } from "./cairn.js";
import type { AnyEvent } from "./events.js";
import { FetchTransport } from "./fetch.js";

export * from "./exports.js";

const platform: Platform = {
  defaults: () => ({ nodes: globalThis.location?.origin ?? [] }),
  transport: () => new FetchTransport(),
  checkpoint: (name) => ({
    load: () => localStorage.getItem(name) ?? undefined,
    save: (place) => localStorage.setItem(name, place),
  }),
};

/** A client of one cluster. By default, it connects to the page's origin. */
export class Cairn<Events extends AnyEvent = AnyEvent> extends Client<Events> {
  constructor(options?: string | Options) {
    super(platform, options);
  }
}
