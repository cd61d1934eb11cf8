// The rows of projections that the last event of a stream changed.

import { links } from "./address.js";
import { ask, path } from "./api.js";
import { badge } from "./badge.js";
import { differences, hasEffect } from "./difference.js";
import { h } from "./dom.js";
import { dotted } from "./json.js";
import { afterwards } from "./later.js";
import { isProcess, statusLine } from "./processes.js";
import { worded } from "./value.js";
import { shortened } from "./words.js";

const most = 3; // maximum fields shown per row

/** @param {number} position of the event @param {(projection: string, key: string) => boolean} isShown whether the page has a row already @param {AbortSignal} signal */
export async function rowsChanged(position, isShown, signal) {
  const found = await ask(path`/v1/events/${position}/changes`, {
    query: { consistency: "local", min_position: position },
    signal,
  });
  /** @typedef {{ projection: string, key: string, before?: any, after?: any, failed?: string }} Effect */
  return found.changes.map((/** @type {Effect} */ { projection, key, before, after, failed }) => {
    if (isShown(projection, key) || !hasEffect({ before, after, failed: failed ?? "" })) return null;
    const values = differences(before, after).filter((change) => change.after !== undefined);
    return h(
      "p",
      null,
      h("a", { href: links.row(projection, key) }, h("bdi", null, key), " in ", projection),
      failed
        ? [" ", badge("stopped", "bad")]
        : after === undefined
          ? h("span", { class: "note" }, " deleted")
          : isProcess(after)
            ? [" ", afterwards(statusLine(projection, key, after, signal))]
            : values
                .slice(0, most)
                .map(({ pointer, after }) => [
                  " ",
                  h("span", { class: "note" }, dotted(pointer)),
                  " ",
                  h("bdi", null, shortened(worded(after, dotted(pointer)), 60)),
                ]),
    );
  });
}
