// The log's filter field, with autocompletion of categories, types and tags.

import { go, to } from "./address.js";
import { ask } from "./api.js";
import { h, show } from "./dom.js";
import { queryOf, read, textOf } from "./filter.js";

const hint = "Filter: a stream, category:order, type:OrderPaid, tag:customer:9, since:yesterday";

/**
 * @param {import("./filter.js").Filter} filter
 * @param {AbortSignal} signal
 */
export function filterForm(filter, signal) {
  const options = h("datalist", { id: "names" });
  const fault = h("p", { class: "problem", role: "alert", hidden: true });
  const field = h("input", {
    "aria-label": "Filter",
    placeholder: hint,
    list: "names",
    autocomplete: "off",
    spellcheck: "false",
    autocapitalize: "off",
    input: complete,
  });
  field.value = textOf(filter);
  return [h("search", null, h("form", { submit }, field, options)), fault];

  /** @param {Event} event */
  function submit(event) {
    event.preventDefault();
    try {
      go(to(["log"], queryOf(read(field.value))));
      fault.hidden = true;
    } catch (error) {
      fault.textContent = error instanceof Error ? error.message : "";
      fault.hidden = false;
    }
  }

  /** Suggests completions for the last word. */
  async function complete() {
    const [, before = "", kind = "", prefix = ""] = /^(.*?)(category|type|tag):(\S*)$/.exec(field.value) ?? [];
    if (kind === "") return;
    try {
      const { names } = await ask("/v1/names", { query: { kind, prefix, limit: 12, consistency: "local" }, signal });
      show(
        options,
        names.map((/** @type {{ name: string }} */ { name }) =>
          h("option", { value: `${before}${textOf({ [kind]: [name] })}` }),
        ),
      );
    } catch {
      // Suggestions require permission to read all names.
    }
  }
}
