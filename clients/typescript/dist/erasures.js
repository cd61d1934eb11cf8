import { ConditionFailed, Forbidden } from "./errors.js";
/** The system stream that records erasures. */
const erasures = "$erasures";
/** The latest version of `$erasures` that each client has learned from a failed append condition. */
const met = new WeakMap();
/**
 * Prevents a running agent from storing data again that was erased after the agent read it. After any erasure, the
 * events that it read are checked before the next append.
 */
export class SinceRead {
    #cairn;
    /** The version of `$erasures` up to which the agent is unaffected. Undefined if the token may not check that stream. */
    #version;
    constructor(cairn) {
        this.#cairn = cairn;
        this.#version = met.get(cairn) ?? 0;
    }
    /** Returns an append function that calls `check` after each new erasure. `check` must throw if the agent is affected. */
    unlessErased(check) {
        let version = this.#version; // a copy, because a concurrent append may advance the field without calling this `check`
        return async (stream, events, options) => {
            for (;;) {
                const none = version === undefined ? [] : [{ stream: erasures, version }];
                const conditions = [...(options.conditions ?? []), ...none];
                try {
                    return await this.#cairn.append(stream, events, { ...options, conditions });
                }
                catch (error) {
                    if (error instanceof Forbidden && error.document.right?.endsWith(erasures)) {
                        version = this.#version = undefined; // nodes before 0.4 require a permission for this condition, so omit it
                        continue;
                    }
                    if (!(error instanceof ConditionFailed) || error.document.stream !== erasures)
                        throw error;
                    await check();
                    version = this.#version = error.document.actual ?? 0;
                    met.set(this.#cairn, version);
                }
            }
        };
    }
}
