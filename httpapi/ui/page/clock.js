// Estimates the cluster's time. Events and timers use the cluster's clocks, and the browser's clock may be wrong.

const slow = 10_000; // milliseconds; a smaller offset may be response latency, and is ignored

let ahead = 0;

/** The cluster's time in Unix milliseconds. */
export const clusterTime = () => Date.now() + ahead;

/** Updates the clock offset from a response's timestamp. @param {string} time */
export function learn(time) {
  const difference = Date.parse(time) - Date.now();
  ahead = Math.abs(difference) > slow ? difference : 0;
}
