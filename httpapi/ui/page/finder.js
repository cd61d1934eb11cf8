// The search box in the header. It suggests matching names, followed by a text search in event data.

import { go, to } from "./address.js";
import { announce } from "./announce.js";
import { isLeft } from "./api.js";
import { Choices } from "./choices.js";
import { h } from "./dom.js";
import { latest } from "./later.js";
import { Places } from "./places.js";

/** @typedef {import("./places.js").Found} Found */

const pause = 120; // debounce delay in milliseconds

/** @param {HTMLFormElement} form */
export function finder(form) {
  const field = /** @type {HTMLInputElement} */ (form.elements.namedItem("go"));
  /** @type {Choices<Found>} */
  const choices = new Choices(field, {
    id: "places",
    label: "Suggestions",
    line: ({ kind, name }) => [h("span", { class: "note" }, kind), " ", h("bdi", null, name)],
    pick: open,
  });
  const places = new Places();
  const renewed = latest(new AbortController().signal);
  let typing = 0;
  /** The number of clicks outside the form. */
  let clicks = 0;
  /** Resolves when the suggestions match the current input. */
  let ready = Promise.resolve();
  /** @type {(next: Promise<void>) => void} */
  let release = () => {};
  form.append(choices.list);
  form.addEventListener("submit", submit);
  field.addEventListener("focus", () => places.forget());
  field.addEventListener("input", typed);
  document.addEventListener("click", ({ target }) => {
    if (!(target instanceof Node && form.contains(target))) clicks++;
  });

  function typed() {
    clearTimeout(typing);
    const before = release;
    ready = new Promise((resolve) => {
      release = resolve;
      typing = window.setTimeout(() => look().finally(resolve), pause);
    });
    before(ready); // a pending Enter now waits for the new text's suggestions
  }

  async function look() {
    const text = field.value.trim();
    const signal = renewed();
    if (text === "") return close();
    try {
      const all = await places.find(text, signal);
      const search = { kind: "Search the data for", name: text, address: to(["find"], { text }) };
      choices.offer([...all, ...(text.length > 1 ? [search] : [])]);
    } catch (error) {
      if (!isLeft(error)) throw error;
    }
  }

  function close() {
    choices.offer([]);
  }

  /** @param {Found} found */
  function open({ address }) {
    if (address === "") return;
    field.value = "";
    close();
    document.querySelector("main")?.focus();
    go(address);
  }

  /**
   * Opens the selected suggestion. If the list is still loading, it waits and opens the first match.
   * @param {SubmitEvent} event
   */
  async function submit(event) {
    event.preventDefault();
    if (field.value.trim() === "") return;
    form.classList.add("looking");
    announce("Searching …");
    const before = clicks;
    await ready.finally(() => form.classList.remove("looking"));
    if (clicks !== before) return close(); // the user clicked elsewhere while waiting
    if (choices.chosen) open(choices.chosen);
  }
  return field;
}
