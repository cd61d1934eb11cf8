// Renders agent conversation messages from event metadata. See docs/agents.md for the format.

import { ask, path } from "./api.js";
import { h } from "./dom.js";
import { isObject } from "./json.js";
import { long } from "./longtext.js";
import { shortened } from "./words.js";

/** @typedef {{ who: string, text?: string, tool?: string, model?: string, duration?: string }} Said */

/** @param {import("./feed.js").Event} event @returns {Said[]} none if the event has no messages */
export function saidIn({ meta }) {
  const said = isObject(meta) ? meta.said : undefined;
  return Array.isArray(said) && said.every((one) => isObject(one) && typeof one.who === "string") ? said : [];
}

/**
 * Returns the event with its full metadata, fetching it if the preview omitted it.
 * @param {import("./feed.js").Event} event
 * @param {AbortSignal} [signal]
 * @returns {Promise<import("./feed.js").Event>}
 */
export async function withMeta(event, signal) {
  const { meta_size: size, ...rest } = event;
  if (size === undefined) return event;
  const query = { preview: size <= 65536 ? size : null, consistency: "local" };
  return { ...rest, meta: (await ask(path`/v1/events/${event.position}`, { query, signal })).meta };
}

/** Whether an event has an explicitly empty message list. @param {import("./feed.js").Event} event */
export const saysNothing = ({ meta }) => isObject(meta) && Array.isArray(meta.said) && meta.said.length === 0;

/** Labels a message with its speaker or tool call. @param {Said} said */
function speaker({ who, tool }) {
  if (!tool) return who;
  return who === "tool" ? `${tool} returned` : `${who} called ${tool}`;
}

/** Renders messages on one line. @param {Said[]} all @returns {import("./dom.js").Child[]} */
export const spoken = (all) =>
  all.map((said) => [h("b", null, speaker(said)), " ", h("bdi", null, shortened(said.text ?? "", 300)), "  "]);

/** Renders messages as a transcript. @param {Said[]} all */
export const transcript = (all) =>
  h(
    "dl",
    { class: "transcript" },
    all.map((said) => {
      const how = [said.model, said.duration].filter(Boolean).join(", ");
      return h(
        "div",
        null,
        h("dt", null, speaker(said), how && h("small", null, ` ${how}`)),
        h("dd", null, long(String(said.text ?? ""), 1000)),
      );
    }),
  );
