// The field in the header. It offers all that fits what is typed, and last a search in the data.

import { go, to } from "./address.js";
import { announce } from "./announce.js";
import { isLeft } from "./api.js";
import { h, show } from "./dom.js";
import { latest } from "./later.js";
import { Places } from "./places.js";

/** @typedef {import("./places.js").Found} Found */

const pause = 120; // milliseconds without a key before the node is asked

/** @param {HTMLFormElement} form */
export function finder(form) {
  const field = /** @type {HTMLInputElement} */ (form.elements.namedItem("go"));
  const list = h("ul", { role: "listbox", id: "places", "aria-label": "What fits", hidden: true });
  const places = new Places();
  const renewed = latest(new AbortController().signal);
  /** @type {Found[]} */
  let found = [];
  let chosen = 0;
  let typing = 0;
  /** How often something outside of the form was clicked. */
  let clicks = 0;
  /** Resolves when the list fits what was typed. */
  let ready = Promise.resolve();
  /** @type {(next: Promise<void>) => void} */
  let settle = () => {};
  form.append(list);
  form.addEventListener("submit", submit);
  field.addEventListener("focus", () => places.forget());
  field.addEventListener("input", typed);
  field.addEventListener("keydown", keys);
  field.addEventListener("blur", close);
  document.addEventListener("click", ({ target }) => {
    if (!(target instanceof Node && form.contains(target))) clicks++;
  });

  function typed() {
    clearTimeout(typing);
    const before = settle;
    ready = new Promise((resolve) => {
      settle = resolve;
      typing = window.setTimeout(() => look().finally(resolve), pause);
    });
    before(ready); // an Enter that waits for the earlier text gets this one
  }

  async function look() {
    const text = field.value.trim();
    const signal = renewed();
    if (text === "") return close();
    try {
      const all = await places.find(text, signal);
      const search = { kind: "Search the data for", name: text, address: to(["find"], { text }) };
      found = [...all, ...(text.length > 1 ? [search] : [])];
      choose(0);
    } catch (error) {
      if (!isLeft(error)) throw error;
    }
  }

  /** @param {number} i */
  function choose(i) {
    chosen = i;
    show(
      list,
      found.map(({ kind, name, address }, j) =>
        h(
          "li",
          {
            role: "option",
            id: `place-${j}`,
            "aria-selected": String(j === i),
            pointerdown: (/** @type {Event} */ e) => e.preventDefault(),
            click: () => open(address),
          },
          h("span", { class: "note" }, kind),
          " ",
          h("bdi", null, name),
        ),
      ),
    );
    list.hidden = found.length === 0;
    field.setAttribute("aria-expanded", String(!list.hidden));
    if (found.length > 0) field.setAttribute("aria-activedescendant", `place-${i}`);
    list.children[i]?.scrollIntoView({ block: "nearest" });
  }

  function close() {
    found = [];
    list.hidden = true;
    field.setAttribute("aria-expanded", "false");
    field.removeAttribute("aria-activedescendant");
  }

  /** @param {string} address */
  function open(address) {
    if (address === "") return;
    field.value = "";
    close();
    document.querySelector("main")?.focus();
    go(address);
  }

  /** @param {KeyboardEvent} event */
  function keys(event) {
    const step = { ArrowDown: 1, ArrowUp: -1 }[/** @type {"ArrowUp"} */ (event.key)];
    if (event.key === "Escape") close();
    if (step === undefined || found.length === 0) return;
    event.preventDefault();
    choose((chosen + step + found.length) % found.length);
  }

  /** Takes what is chosen; who types quickly gets the first that fits. @param {SubmitEvent} event */
  async function submit(event) {
    event.preventDefault();
    if (field.value.trim() === "") return;
    form.classList.add("looking");
    announce("Looking …");
    const before = clicks;
    await ready.finally(() => form.classList.remove("looking"));
    if (clicks !== before) return close(); // the person has gone on meanwhile
    const place = found[chosen];
    if (place) open(place.address);
  }
  return field;
}
