// The timeline of a process: one line per span, with a bar that shows its start and duration.
import { badge } from "./badge.js";
import { h } from "./dom.js";
import { long } from "./longtext.js";
import { line } from "./value.js";
import { count, exactly, lasting, when, zone } from "./words.js";

/** @typedef {import("./spans.js").Span} Span */

/** @param {string} time */
const clock = (time) => h("time", { datetime: time, title: exactly(time) }, when(time));

/** @param {Span[]} spans @param {(position: number) => string} address of an event */
export function spanList(spans, address) {
  const lines = spans.map(({ kind, name, from, position, outcome, tone, remark, result, attempts }) =>
    h(
      "li",
      { class: tone },
      h("span", { class: "kind" }, kind),
      h(
        "div",
        { class: "what" },
        h("a", { href: address(position), "data-position": position }, h("bdi", null, name)),
        outcome && [" ", badge(outcome, tone)],
        remark && h("p", { class: "note" }, long(String(remark), 300)),
        result !== undefined && result !== null && h("p", { class: "note data" }, line(result, 100)),
        attempts.length > 0 && failures(attempts, address),
      ),
      h(
        "span",
        { class: "track", "aria-hidden": "true" },
        h("span", { class: kind === "Wait" ? "bar hollow" : "bar" }),
      ),
      clock(from),
      h("span", { class: "took" }),
    ),
  );
  const head = h(
    "p",
    { class: "spanhead note", "aria-hidden": "true" },
    h("span", null, `Started, ${zone()}`),
    h("span", null, "Duration"),
  );
  return spans.length > 0 && [head, h("ol", { class: "spans", "aria-label": "Timeline" }, lines)];
}

/** @param {import("./spans.js").Attempt[]} attempts @param {(position: number) => string} address */
function failures(attempts, address) {
  const each = attempts.map(({ time, reason, position }) =>
    h("p", { class: "note" }, h("a", { href: address(position) }, clock(time)), " ", long(reason, 300)),
  );
  return h(
    "details",
    { open: attempts.length <= 3 },
    h("summary", null, count(attempts.length, "failed attempt")),
    each,
  );
}

/**
 * Positions the bars and updates the durations. Spans in progress grow with each call.
 * @param {Element} list
 * @param {Span[]} spans
 * @param {number} now
 */
export function scale(list, spans, now) {
  const times = spans.map(({ from, to }) => ({
    from: Date.parse(from),
    to: to ? Date.parse(to) : Math.max(now, Date.parse(from)),
  }));
  const begin = Math.min(...times.map(({ from }) => from));
  const whole = Math.max(1, ...times.map(({ to }) => to - begin));
  const [bars, lengths] = [list.querySelectorAll(".bar"), list.querySelectorAll(".took")];
  for (const [i, { from, to }] of times.entries()) {
    const [bar, length, span] = [bars[i], lengths[i], spans[i]];
    if (!(bar instanceof HTMLElement) || !length || !span) continue;
    bar.style.setProperty("--from", String((from - begin) / whole));
    bar.style.setProperty("--length", String((to - from) / whole));
    length.textContent = span.from === span.to ? "" : `${lasting(to - from)}${span.to ? "" : " so far"}`;
  }
}
