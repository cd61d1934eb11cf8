// Renders scheduled appends (timers).

import { act } from "./act.js";
import { links, to } from "./address.js";
import { ask, path } from "./api.js";
import { h } from "./dom.js";
import { distance, exactly } from "./words.js";

/** @typedef {{ id: string, at: string, by?: string, events?: { id?: string, stream: string, type: string, tags?: string[] }[] }} Timer */

/**
 * Returns the stream of the process that a timer wakes, if any. Such a timer uses the wait's ID as its idempotency key.
 * @param {Timer} timer
 */
function sleeperOf({ id, events = [] }) {
  const [woken] = events;
  if (events.length !== 1 || !woken || woken.type !== `${woken.stream}.Woken` || id !== `${woken.id}/0`) return;
  const [tag] = woken.tags ?? [];
  return tag && `${woken.stream}-${tag.slice(tag.indexOf(":") + 1)}`;
}

/** @param {Timer} timer @param {() => void} changed */
export function timerRow(timer, changed) {
  const { id, at, by, events } = timer;
  const [first, ...others] = events ?? [];
  const tags = first?.tags?.length ? ` for ${first.tags.join(", ")}` : "";
  const sleeper = sleeperOf(timer);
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
      sleeper && [
        ", ends the wait of ",
        h("a", { href: links.stream(sleeper), class: "mono whole" }, h("bdi", null, sleeper)),
      ],
      others.length > 0 && ` and ${others.length} more`,
      by && h("span", { class: "note" }, ` by ${by}`),
    ),
    h(
      "td",
      null,
      sleeper
        ? act(`Wake ${sleeper} now`, cancel, {
            effect: "The workflow stops waiting, and continues as if its deadline had passed. This may make it fail.",
            sure: `Wake ${sleeper} before its deadline`,
            done: `The timer is cancelled, and ${sleeper} no longer waits for it.`,
          })
        : act("Cancel", cancel, {
            sure: "Cancel permanently",
            effect: "Its events will never be appended.",
            about: first && `${first.type} of ${first.stream}${tags}`,
            done: "The timer is cancelled.",
          }),
    ),
  );
}
