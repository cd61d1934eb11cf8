// Tracks whether the node that served the page is reachable, so that stale status is not shown as healthy.

import { clusterTime } from "./clock.js";

class Reach extends EventTarget {
  /** When the node became unreachable, or 0 if it is reachable. */
  lostAt = 0;
  /** The node's ID. */
  node = "";

  /** @param {boolean} answers */
  note(answers) {
    if (answers === (this.lostAt === 0)) return;
    this.lostAt = answers ? 0 : clusterTime();
    this.dispatchEvent(new Event("change"));
  }

  /** Resolves when the node is reachable again. @param {AbortSignal | undefined} signal @returns {Promise<void>} */
  back(signal) {
    return new Promise((resolve, reject) => {
      const end = new AbortController();
      const left = () => {
        end.abort();
        reject(signal?.reason);
      };
      const look = () => {
        if (this.lostAt > 0) return;
        end.abort();
        resolve();
      };
      this.addEventListener("change", look, { signal: end.signal });
      signal?.addEventListener("abort", left, { signal: end.signal });
      if (signal?.aborted) left();
      else look();
    });
  }
}

export const reach = new Reach();
