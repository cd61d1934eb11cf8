// Excerpts of events that match a text search.

import { h } from "./dom.js";
import { summary } from "./eventlist.js";
import { dotted, flatten, plain } from "./json.js";
import { onSight } from "./later.js";
import { saidIn, withMeta } from "./said.js";
import { shortened } from "./words.js";

const before = 30; // characters of context before a match

/**
 * Renders the matching values, followed by the others, on one line.
 * @param {import("./feed.js").Event} event
 * @param {string} text
 * @returns {import("./dom.js").Child[]}
 */
export function excerpt(event, text) {
  const { meta_size: left, ...rest } = event;
  if (left !== undefined)
    return [onSight([excerpt(rest, text), "…"], async () => excerpt(await withMeta(event), text))];
  const { data, meta, data_preview: begin } = event;
  const said = saidIn(event).map((one) => /** @type {[string, any]} */ ([`/${one.who}`, one.text ?? ""]));
  const others = [...flatten(meta ?? {})].filter(
    ([pointer]) => pointer !== "" && (said.length === 0 || pointer !== "/said"),
  );
  const values = [...(data === undefined || data === null ? [] : flatten(data)), ...said, ...others];
  const found = values.flatMap(([pointer, value]) => {
    const part = around(plain(value), text);
    return part ? [[h("b", null, dotted(pointer)), " ", h("bdi", null, part), "  "]] : [];
  });
  return found.length > 0 ? found : (around(begin ?? "", text) ?? [summary(event)]);
}

/**
 * An excerpt that starts shortly before the match, or null if there is no match.
 * @param {string} whole @param {string} text
 */
function around(whole, text) {
  const at = whole.toLowerCase().indexOf(text.toLowerCase());
  if (at < 0) return null;
  const end = at + text.length;
  const from = at > before ? at - before : 0;
  return [
    from > 0 && "…",
    whole.slice(from, at),
    h("mark", null, whole.slice(at, end)),
    shortened(whole.slice(end), 300),
  ];
}
