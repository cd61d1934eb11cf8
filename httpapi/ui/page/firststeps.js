// The getting-started guide for a new cluster: the first event, projection and rejected append.
import { to } from "./address.js";
import { ask } from "./api.js";
import { h } from "./dom.js";
import { mayAdminister } from "./rights.js";

/** A cluster with at least this many events is considered in use and shows no guide. */
export const fewEvents = 50;

/** @param {string} type @param {number} amount */
const example = (type, amount) => to(["append"], { stream: "account-7", type, data: `{"amount": ${amount}}` });

export const firstEvent = example("FundsDeposited", 100);

/**
 * Renders the guide, or returns null if the cluster is in use or the user is not an administrator.
 * @param {import("./main.js").Identity} who
 * @param {AbortSignal} signal
 * @param {string} [view] the current view, to which the guide shows no link
 */
export async function firstSteps(who, signal, view = "") {
  if (!mayAdminister(who)) return null;
  /** @type {{ names: { name: string, events: number }[] }} */
  const { names } = await ask("/v1/names", { query: { kind: "category", order: "events", limit: fewEvents }, signal });
  const events = names.filter(({ name }) => !name.startsWith("$")).reduce((n, one) => n + one.events, 0);
  if (events >= fewEvents) return null;
  /** @type {[{ projections: { name: string, guarding: boolean, state: string }[] }, { refusals: { projection?: string }[] }]} */
  const [{ projections }, { refusals }] = await Promise.all([
    ask("/v1/projections", { signal }),
    ask("/v1/refusals", { query: { nodes: "all" }, signal }),
  ]);
  const hasExample = projections.some(
    ({ name, guarding, state }) => name === "account" && (guarding || state === "building"),
  );
  const steps = [
    {
      title: "Append an event",
      text: "An event records something that happened. It belongs to a stream, such as one account.",
      isDone: events > 0,
      button: "Pay 100 into an account",
      address: firstEvent,
    },
    {
      title: "Define a projection",
      text: "A projection builds a read model, such as the balance of each account. Its guards validate new events.",
      isDone: projections.length > 0,
      button: "Track the balances",
      address: to(["projection"]),
    },
    {
      title: "See a guard reject an append",
      text: "A guard enforces an invariant for every client. A rejected event is not stored.",
      isDone: refusals.some(({ projection }) => projection),
      button: hasExample ? "Try to withdraw too much" : "Try an event that breaks a rule",
      address: hasExample ? example("FundsWithdrawn", 1_000_000) : to(["append"]),
    },
  ];
  const next = steps.find(({ isDone }) => !isDone);
  const items = steps.map((step) => {
    const { title, text, isDone, button, address } = step;
    const isHere = view !== "" && address.startsWith(`#/${view}`);
    return h(
      "li",
      { class: isDone && "done", "aria-current": step === next && "step" },
      h("b", null, title, isDone && h("span", { class: "hidden" }, ": done")),
      step === next && [
        h("p", { class: "note" }, text),
        !isHere && h("a", { class: "button primary", href: address }, button),
      ],
    );
  });
  const end = [
    "That is all it takes. Applications do the same over HTTP: see ",
    h("a", { href: "../docs" }, "the API"),
    ".",
  ];
  return h(
    "div",
    { class: "card first" },
    h("h2", null, "First steps"),
    h("ol", null, items),
    !next && h("p", null, end),
  );
}
