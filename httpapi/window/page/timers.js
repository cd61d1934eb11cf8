// Appends that wait for their time.

import { act } from "./act.js";
import { links, to } from "./address.js";
import { ask, path } from "./api.js";
import { h } from "./dom.js";
import { distance, exactly } from "./words.js";

/** @typedef {{ id: string, at: string, by?: string, events?: { stream: string, type: string, tags?: string[] }[] }} Timer */

/** @param {Timer} timer @param {() => void} changed */
export function timerRow({ id, at, by, events }, changed) {
  const [first, ...others] = events ?? [];
  const tags = first?.tags?.length ? ` for ${first.tags.join(", ")}` : "";
  const cancel = () => ask(path`/v1/timers/${id}`, { method: "DELETE" }).then(changed);
  return h(
    "tr",
    null,
    h("th", { scope: "row" }, h("time", { datetime: at, title: exactly(at) }, distance(at))),
    h(
      "td",
      null,
      first
        ? [
            h("b", null, first.type),
            " ",
            h("a", { href: links.stream(first.stream), class: "mono" }, h("bdi", null, first.stream)),
            first.tags?.map((tag, i) => [
              i === 0 ? " for " : ", ",
              h("a", { href: to(["log"], { tag }), class: "mono whole" }, h("bdi", null, tag)),
            ]),
          ]
        : "erased",
      others.length > 0 && ` and ${others.length} more`,
      by && h("span", { class: "note" }, ` by ${by}`),
    ),
    h(
      "td",
      null,
      act("Cancel", cancel, {
        sure: "Cancel it for good",
        about: first && `${first.type} of ${first.stream}${tags}`,
        done: "The timer is cancelled.",
      }),
    ),
  );
}
