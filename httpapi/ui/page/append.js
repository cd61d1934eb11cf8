// The form that appends an event.
import { links, to } from "./address.js";
import { ask, Problem } from "./api.js";
import { draftsIn } from "./appendcommand.js";
import { badge } from "./badge.js";
import { h, heading, show } from "./dom.js";
import { firstSteps } from "./firststeps.js";
import { parse, write } from "./json.js";
import { complaint, later } from "./later.js";
import { rowsChanged } from "./streamrows.js";
import { count, number } from "./words.js";

/** @typedef {import("./appendcommand.js").Draft} Draft */

const newID = () =>
  [...crypto.getRandomValues(new Uint32Array(4))].map((n) => n.toString(16).padStart(8, "0")).join("");

/** @param {string} text */
function dataOf(text) {
  try {
    return text.trim() === "" ? null : parse(text);
  } catch {
    throw new Error('The data must be JSON, such as {"amount": 100}. Nothing was appended.');
  }
}

/** The append form. URL parameters only prefill it, because following a link must not append. @type {import("./main.js").View} */
export function append({ root, place, signal, who, title }) {
  title("Append an event");
  const plain = { autocomplete: "off", spellcheck: "false", autocapitalize: "off", class: "mono" };
  const stream = h("input", { ...plain, id: "stream", required: true, placeholder: "such as account-7" });
  const type = h("input", { ...plain, id: "type", required: true, placeholder: "such as FundsDeposited" });
  const data = h("textarea", { ...plain, id: "data", placeholder: 'such as {"amount": 100}' });
  const tags = h("input", { ...plain, id: "tags", placeholder: "such as customer:9 order:71" });
  const pasted = h("textarea", { ...plain, id: "pasted", placeholder: "cairn append account-7 --type …", input: read });
  const [also, outcome, guide] = [h("p", { class: "note" }), h("div", { role: "status" }), h("div")];
  const button = h("button", { class: "primary" }, "Append");
  /** Pasted appends that have not been sent yet. The form shows the first one. @type {Draft[]} */
  let drafts = [];
  /** The event ID. It is kept until the node responds, so resubmitting after a lost response is idempotent. */
  let id = newID();

  const labelled = (/** @type {string} */ name, /** @type {HTMLElement} */ field) => [
    h("label", { for: field.id }, name),
    field,
  ];
  const form = h(
    "form",
    { class: "append", submit, paste, input: () => (id = newID()) },
    h("div", { class: "pair" }, h("div", null, labelled("Stream", stream)), h("div", null, labelled("Type", type))),
    labelled("Data, as JSON", data),
    labelled("Tags (optional)", tags),
    also,
    h(
      "p",
      { class: "buttons" },
      button,
      h("span", { class: "note" }, "The event stays in the log, and workers may act on it."),
    ),
    outcome,
    labelled("Or paste commands from the manual", pasted),
  );
  const head = heading(h("a", { href: to(["log"]) }, "Log"), "Append an event");
  show(root, h("section", { class: "now" }, head, form), h("aside", { "aria-label": "First steps" }, guide));
  const given = (/** @type {string} */ name) => place.query.get(name) ?? "";
  fill({ stream: given("stream"), type: given("type"), data: given("data"), tags: [], more: {} });
  lead();

  /** Shows the next step of the getting-started guide. @param {boolean} [isAfterAppend] */
  function lead(isAfterAppend) {
    firstSteps(who, signal, isAfterAppend ? "" : "append").then(
      (steps) => show(guide, steps),
      () => {}, // the form works without the guide
    );
  }

  /** @param {Draft} draft */
  function fill(draft) {
    [stream.value, type.value, data.value, tags.value] = [draft.stream, draft.type, draft.data, draft.tags.join(" ")];
    const more = Object.entries(draft.more).map(([name, value]) => `${name} ${value}`);
    show(
      also,
      more.length > 0 && `Other fields: ${more.join(", ")}. `,
      drafts.length > 1 &&
        `${count(drafts.length - 1, "more pasted append follows", "more pasted appends follow")} this one.`,
    );
  }

  /** Accepts a cairn command pasted into any field. @param {ClipboardEvent} event */
  function paste(event) {
    const text = event.clipboardData?.getData("text") ?? "";
    if (event.target === pasted || !/^\s*(\$ )?\S*cairn \w/.test(text)) return;
    event.preventDefault();
    pasted.value = text;
    read();
  }

  function read() {
    [drafts, id] = [[], newID()];
    show(outcome);
    show(also);
    try {
      drafts = draftsIn(pasted.value);
      if (drafts[0]) fill(drafts[0]);
      else if (pasted.value.trim()) throw new Error("There is no ‘cairn append’ in what you have pasted.");
    } catch (error) {
      show(outcome, complaint(error));
    }
  }

  /** @param {SubmitEvent} event */
  async function submit(event) {
    event.preventDefault();
    if (button.ariaDisabled) return;
    button.ariaDisabled = "true";
    show(outcome);
    const sent = { stream: stream.value.trim(), type: type.value.trim() };
    try {
      const all = {
        id,
        ...sent,
        data: dataOf(data.value),
        tags: tags.value.split(/\s+/).filter(Boolean),
        ...drafts[0]?.more,
      };
      const { first_position: position } = await ask("/v1/append", { method: "POST", body: write({ events: [all] }) });
      show(outcome, appended(sent, position, signal));
      next();
    } catch (error) {
      const isRefusal = error instanceof Problem && error.status < 500 && error.status !== 403;
      show(outcome, isRefusal ? refused(sent, error) : complaint(error));
      if (isRefusal && error.status === 409) next();
    }
    button.ariaDisabled = null;
  }

  function next() {
    id = newID();
    drafts.shift();
    show(also);
    if (drafts[0]) fill(drafts[0]);
    lead(true);
  }
}

/** @param {{ stream: string, type: string }} event @param {number} position @param {AbortSignal} signal */
const appended = ({ stream, type }, position, signal) =>
  h(
    "div",
    { class: "card good" },
    h(
      "p",
      null,
      badge("appended", "good"),
      " ",
      h("bdi", null, type),
      " is ",
      h("a", { href: links.event(position) }, `event ${number(position)}`),
      ", in ",
      h("a", { href: links.stream(stream), class: "mono" }, h("bdi", null, stream)),
      ".",
    ),
    later(rowsChanged(position, () => false, signal).catch(() => null)), // the token may have no read permission
  );

/** @param {{ stream: string, type: string }} event @param {Problem} problem */
function refused({ stream, type }, { body, message }) {
  const projection = typeof body["projection"] === "string" && body["projection"];
  return h(
    "div",
    { class: "card bad" },
    h(
      "p",
      null,
      badge("rejected", "bad"),
      " ",
      h("bdi", null, type),
      " was not appended to ",
      h("bdi", { class: "mono" }, stream),
      ".",
    ),
    h("p", { class: "lead" }, (projection && body["message"]) || message),
    projection &&
      h(
        "p",
        { class: "note" },
        "Rejected by ",
        h("a", { href: links.projection(projection) }, projection),
        " (guard).",
      ),
  );
}
