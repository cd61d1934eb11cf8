// The YAML editor for a projection's definition, with a dry run as the user types.

import { act } from "./act.js";
import { go, links } from "./address.js";
import { ask, each, isLeft, Problem, path, send } from "./api.js";
import { warnings } from "./badge.js";
import { h, show } from "./dom.js";
import { grid } from "./grid.js";
import { complaint, latest } from "./later.js";
import { compare, differing } from "./linediff.js";
import { rowSheet } from "./projectionrows.js";
import { mayDefine, mayDefineSome, mayReadAll } from "./rights.js";
import { count, number } from "./words.js";

/**
 * @typedef {{ rows: import("./projectionrows.js").Row[], more?: boolean, tried: number, failed: number,
 *   failures?: import("./projection.js").Failure[], examples?: string[], deleted?: number,
 *   refusals?: { stream: string, position: number, reason: string }[], through: number, complete: boolean, warnings?: string[] }} Trial
 */

const media = "application/yaml";

const example = `name: account
match: {category: account}
init: {balance: 0}
when:
  FundsDeposited: "{'balance': state.balance + event.data.amount}"
  FundsWithdrawn: "{'balance': state.balance - event.data.amount}"
guards:
  FundsWithdrawn:
    - rule: state.balance >= event.data.amount
      message: insufficient funds
`;

/** Returns the name field of a definition, or "" if it has none. @param {string} text YAML or JSON */
function nameIn(text) {
  try {
    return String(JSON.parse(text).name ?? "");
  } catch {
    return /^name:[ \t]*["']?([^\s"'#]+)/m.exec(text)?.[1] ?? "";
  }
}

/**
 * @param {import("./main.js").Frame} frame
 * @param {HTMLElement} place
 * @param {string} name "" = a new one
 */
export function definition({ root, signal, who }, place, name) {
  let known = "";
  let typing = 0;
  const renewed = latest(signal);
  const mayPut = name ? mayDefine(who, name) : mayDefineSome(who);
  const mayTry = mayReadAll(who) || mayPut;
  const status = h("div", { class: "note", role: "status" });
  const text = h("textarea", {
    id: "definition",
    rows: 12,
    spellcheck: "false",
    autocapitalize: "off",
    readonly: !mayTry,
    class: "mono",
    input: () => {
      naming.hidden = nameIn(text.value) !== "";
      drop.hidden = true; // the consent would be for another text
      clearTimeout(typing);
      typing = window.setTimeout(look, 250);
    },
  });
  const rows = h("div", { class: "trial" });
  const differences = h("div");
  const named = h("input", { id: "name", required: true, pattern: "[^*]+", autocomplete: "off", spellcheck: "false" });
  const naming = h("div", { class: "naming", hidden: true }, h("label", { for: "name" }, "Name"), named);
  const define = act(name ? "Replace the definition" : "Create", put, { done: "The definition is stored." });
  define.querySelector("button")?.classList.add("primary");
  const drop = act("Replace without deleted events", () => put(true), {
    sure: "Yes, drop them permanently",
    effect: "Totals lose what deleted events contributed. Restoring the old definition does not bring it back.",
    done: "The definition is stored.",
  });
  drop.hidden = true;
  const label = h("label", { for: "definition" }, mayTry ? "Definition, with live preview" : "Definition");
  const form = mayPut && [differences, !name && naming, h("p", { class: "buttons" }, define, drop)];
  show(place, label, text, status, form, rows);
  root.addEventListener("removal", keepEdits, { signal });
  begin();

  /** Repeats only the preview after an erasure or deletion. @param {Event} event */
  function keepEdits(event) {
    event.preventDefault();
    look();
  }

  async function begin() {
    try {
      if (name) known = await read();
      text.value = known || exampleFor(who);
      await look();
    } catch (error) {
      if (!isLeft(error)) show(place, complaint(error));
    }
  }

  /** Fetches the latest stored definition. */
  async function read() {
    const query = { accept: media, consistency: "local" };
    return (await send(path`/v1/projections/${name}`, { query, signal })).text;
  }

  /** Runs the edited definition as a dry run and shows the result. */
  async function look() {
    const ends = renewed();
    const isDefined = name !== "" && text.value === known;
    define.hidden = isDefined;
    show(differences, name !== "" && !isDefined && differing(compare(known, text.value)));
    show(rows);
    if (isDefined) return show(status, "This is the stored definition.");
    try {
      const query = { timeout: "1s", limit: 100 };
      const request = { method: "POST", query, body: text.value, media, signal: ends };
      /** @type {Trial} */
      const found = await ask("/v1/projections/try", request);
      show(status, verdict(found), warnings(found.warnings));
      const sheet = h(
        "div",
        { class: "scrolls", role: "group", "aria-label": "Preview of the rows", tabindex: 0 },
        grid(rowSheet(found.rows, "")),
      );
      show(rows, sheet, found.more && h("p", { class: "note" }, "There are more rows."));
    } catch (error) {
      if (!isLeft(error)) show(status, fault(error));
    }
  }

  /** Stores the edited definition, unless it has changed on the server since it was last read. */
  async function put(dropDeleted = false) {
    const chosen = name || nameIn(text.value) || named.value.trim();
    if (chosen === "") throw new Error("Enter a name first.");
    if (!name && (await each([chosen], (one) => path`/v1/projections/${one}`, { signal })).length > 0)
      throw new Error(
        "A projection with this name already exists. Choose another name, or edit the existing projection.",
      );
    const now = name && (await read());
    if (now !== known) {
      known = now;
      look();
      throw new Error("The definition has changed on the server. Review the differences and try again.");
    }
    const body = text.value;
    const query = dropDeleted ? { drop_deleted: true } : {};
    try {
      await ask(path`/v1/projections/${chosen}`, { method: "PUT", query, body, media, signal });
    } catch (error) {
      if (!(error instanceof Problem) || error.code !== "drops-deleted") throw error;
      drop.hidden = text.value !== body;
      throw new Error("Nothing was changed: the rows include deleted events, which the new definition cannot read.");
    }
    drop.hidden = true;
    define.querySelector(".problem")?.remove();
    if (!name) return go(links.projection(chosen));
    text.value = known = await read();
    await look();
  }
}

/** Renders a definition error with its location. @param {any} error */
function fault(error) {
  if (!(error instanceof Problem) || error.code !== "bad-definition") return complaint(error);
  const { path: where, line, column, message } = error.body;
  const at = [where, line && `line ${line}`, column && `column ${column}`].filter(Boolean).join(", ");
  return h("p", { class: "problem" }, `${at ? `${at}: ` : ""}${message ?? error.message}`);
}

/** Renders the result of a dry run. @param {Trial} trial */
function verdict({ tried, failed, failures = [], examples = [], deleted = 0, refusals = [], through, complete }) {
  /** @param {number} position @param {string} name @param {string} reason */
  const item = (position, name, reason) => {
    const event = h("a", { href: links.event(position) }, `Event ${number(position)}`);
    return h("li", null, event, " of ", h("bdi", { class: "mono" }, name), `: ${reason}`);
  };
  const upTo = complete ? "" : `, up to position ${number(through)}`;
  return [
    h("p", null, `Dry run on ${count(tried, "event")}${upTo}. Nothing is stored.`),
    deleted > 0 && h("p", null, `The rows don't include ${count(deleted, "deleted event")}.`),
    failed > 0 && h("p", { class: "problem" }, `${count(failed, "event")} cannot be applied:`),
    h(
      "ul",
      null,
      failures.map((one) => item(one.position, one.key, one.reason)),
    ),
    examples.length > 0 && h("p", null, "Schema examples that cannot be applied:"),
    h(
      "ul",
      null,
      examples.map((text) => h("li", null, text)),
    ),
    refusals.length > 0 && h("p", null, "Its guards would have rejected these events, and perhaps earlier ones:"),
    h(
      "ul",
      null,
      refusals.map((one) => item(one.position, one.stream, one.reason)),
    ),
  ];
}

/**
 * Returns the example definition, adapted to the names and streams that a restricted token may use.
 * @param {import("./main.js").Identity} who
 */
function exampleFor(who) {
  const [own] = who.define ?? [];
  if (!own || mayReadAll(who)) return example;
  const within = JSON.stringify((who.append ?? []).filter((pattern) => who.read?.includes(pattern)));
  const named = example.replace("name: account", `name: ${own.replace("*", "account")}`);
  return within === "[]" ? named : named.replace("category: account", `within: ${within}`);
}
