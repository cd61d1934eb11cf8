import type * as api from "./api.js";
import { ConditionFailed, Forbidden } from "./errors.js";
import type { NewEvent } from "./events.js";
import type { AppendOptions, Cairn } from "./index.js";

/** The system stream that records erasures. */
const erasures = "$erasures";

/** By client, the version of that stream in the latest conflict. */
const met = new WeakMap<Cairn, number>();

export type Append = (
  stream: string,
  events: NewEvent | readonly NewEvent[],
  options: AppendOptions,
) => Promise<api.Appended>;

/**
 * Prevents a running agent from storing data again that was erased after the agent read it. After any erasure, the
 * events that it read are checked before the next append.
 */
export class SinceRead {
  readonly #cairn: Cairn;
  /** Erasures up to this version are known to be irrelevant. It is undefined if the token may not use the condition. */
  #version: number | undefined;

  constructor(cairn: Cairn) {
    this.#cairn = cairn;
    this.#version = met.get(cairn) ?? 0;
  }

  /** Returns an append function that calls `check` after each new erasure. `check` must throw if the agent is affected. */
  unlessErased(check: () => Promise<void>): Append {
    let version = this.#version; // another append may learn of a later erasure, but does not check for this one
    return async (stream, events, options) => {
      for (;;) {
        const none = version === undefined ? [] : [{ stream: erasures, version }];
        const conditions = [...(options.conditions ?? []), ...none];
        try {
          return await this.#cairn.append(stream, events, { ...options, conditions });
        } catch (error) {
          if (error instanceof Forbidden && error.document.right?.endsWith(erasures)) {
            version = this.#version = undefined; // nodes before 0.4 require a permission for it
            continue;
          }
          if (!(error instanceof ConditionFailed) || error.document.stream !== erasures) throw error;
          await check();
          version = this.#version = error.document.actual ?? 0;
          met.set(this.#cairn, version);
        }
      }
    };
  }
}
