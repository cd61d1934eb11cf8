// A table of a state's fields, showing an event's changes and which event last set each other field.

import { links } from "./address.js";
import { arrow, differences, named, shown } from "./difference.js";
import { h } from "./dom.js";
import { dotted, flatten, isNumber } from "./json.js";
import { kindOf, ranked } from "./kinds.js";

import { number, when } from "./words.js";

/**
 * @typedef {import("./steps.js").Step} Step
 * @typedef {{ position: number, type: string, time: string, by?: string, set: string[] }} Origin
 * @typedef {{ events: Origin[], looked_at: number, complete: boolean }} Origins
 */

const most = 400; // values shown

/**
 * @param {any} before
 * @param {{ state: any, origins?: Origins }} after
 * @param {Step | null} step the event between the two states, or null if there are several
 * @param {(pointer: string) => string} toPlot returns the URL that plots a field
 */
export function stateTable(before, { state, origins }, step, toPlot) {
  const changes = new Map(differences(before, state).map((change) => [change.pointer, change]));
  const setBy = new Map(origins?.events.toReversed().flatMap((event) => event.set.map((pointer) => [pointer, event])));
  const values = flatten(state);
  if (changes.size > 0) values.delete(""); // the state is empty now
  for (const { pointer, after } of changes.values()) if (after === undefined) values.set(pointer, undefined);
  const members = [...values].map(([pointer, value]) => ({ pointer, value, kind: kindOf(dotted(pointer), [value]) }));
  const rows = ranked(members.slice(0, most)).map(({ pointer, value }) => {
    const change = changes.get(pointer);
    const name = h("bdi", null, named(pointer));
    return h(
      "tr",
      null,
      h(
        "th",
        { scope: "row" },
        isNumber(value) ? h("a", { href: toPlot(pointer), title: "Draw it over the slider" }, name) : name,
      ),
      h("td", null, change ? arrow(change) : shown(value, pointer)),
      h("td", { class: "note" }, origin(change && step ? step : setBy.get(pointer), origins, step)),
    );
  });
  if (step === null && changes.size === 0) return h("p", null, "Nothing: all values are the same.");
  return [
    h("table", null, h("caption", { class: "hidden" }, "Values, and the events that set them"), h("tbody", null, rows)),
    values.size > most && h("p", { class: "note" }, `These are ${most} of ${number(values.size)} values.`),
  ];
}

/**
 * Describes the event that last set a field.
 * @param {{ position: number, type: string, time: string } | undefined} event @param {Origins | undefined} origins @param {Step | null} step
 */
function origin(event, origins, step) {
  if (event && event.position === step?.position) return "this event";
  if (event) return [h("a", { href: links.event(event.position) }, event.type), `, ${when(event.time)}`];
  if (!origins) return null;
  return origins.complete ? "from the start" : `a deleted event, or one before the last ${number(origins.looked_at)}`;
}
