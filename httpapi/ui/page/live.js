// Live views poll instead of holding a connection open, because over HTTP/1.1 browsers allow only six connections per
// node across all tabs.

/**
 * Calls ask immediately and then periodically until the signal aborts. Calls never overlap, pause while the page is
 * hidden, and back off while the node does not respond.
 * @param {number} milliseconds
 * @param {AbortSignal} signal
 * @param {() => Promise<void>} ask Handles its own errors, and throws only to request a backoff.
 */
export function every(milliseconds, signal, ask) {
  let failures = 0;
  let due = 0;
  let asking = false;
  async function turn() {
    clearTimeout(due);
    if (document.hidden || signal.aborted || asking) return;
    asking = true;
    try {
      await ask();
      failures = 0;
    } catch {
      failures++;
    }
    asking = false;
    if (!signal.aborted)
      due = window.setTimeout(turn, Math.min(milliseconds * 2 ** failures, Math.max(milliseconds, 10_000)));
  }
  document.addEventListener("visibilitychange", turn, { signal });
  signal.addEventListener("abort", () => clearTimeout(due));
  turn();
}
