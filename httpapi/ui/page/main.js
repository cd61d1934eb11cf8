// The application shell: authentication, routing and global keyboard shortcuts.

import { actions } from "./actions.js";
import { here } from "./address.js";
import { announce } from "./announce.js";
import { ask, isLeft, Problem, send } from "./api.js";
import { append } from "./append.js";
import { carryTime } from "./asof.js";
import { learn } from "./clock.js";
import { cluster } from "./cluster.js";
import { h, show } from "./dom.js";
import { eventTable } from "./eventtable.js";
import { find } from "./find.js";
import { finder } from "./finder.js";
import { parse } from "./json.js";
import { showKeys } from "./keys.js";
import { every } from "./live.js";
import { log } from "./log.js";
import { projection } from "./projection.js";
import { row } from "./projectionrow.js";
import { reach } from "./reach.js";
import { risk } from "./risk.js";
import { comeBack, keepSignedIn, providerButtons } from "./signin.js";
import { sql } from "./sql.js";
import { state } from "./state.js";
import { stream } from "./stream.js";
import { keepOut, token } from "./token.js";
import { at } from "./words.js";
import { work } from "./work.js";

/**
 * The current user, from GET /v1/whoami. sql is true if ‘cairn ui’ serves the page and can run SQL queries.
 * @typedef {{ required: boolean, name?: string, read?: string[], append?: string[], projections?: string[],
 *   work?: string[], define?: string[], admin?: boolean, sql?: boolean }} Identity
 */

/**
 * The arguments of a view. A view renders into root and stops when signal aborts. It may return a function that
 * receives the next URL of the same view and reports whether it could update in place.
 * @typedef {{ root: HTMLElement, place: import("./address.js").Place, signal: AbortSignal, who: Identity,
 *   title: (text: string) => void }} Frame
 * @typedef {(frame: Frame) => void | ((place: import("./address.js").Place) => boolean)} View
 */

/**
 * Maps the first path segment to its view and to the header link to highlight.
 * @type {Map<string, [View, string]>}
 */
const views = new Map(
  Object.entries({
    log: [log, "log"],
    state: [state, "state"],
    stream: [stream, "state"],
    row: [row, "state"],
    projection: [projection, "state"],
    work: [work, "work"],
    actions: [actions, "actions"],
    sql: [sql, "state"],
    cluster: [cluster, "cluster"],
    events: [eventTable, "log"],
    find: [find, "log"],
    append: [append, "log"],
  }),
);

const main = /** @type {HTMLElement} */ (document.querySelector("main"));
const trouble = /** @type {HTMLElement} */ (document.querySelector(".trouble"));
const health = /** @type {HTMLAnchorElement} */ (document.querySelector(".health"));
const leave = /** @type {HTMLButtonElement} */ (document.querySelector(".leave"));
const form = /** @type {HTMLFormElement} */ (document.querySelector(".go"));
const field = finder(form);

/** @type {Identity | null} */
let who = null;
let shown = new AbortController();
let name = "";
/** @type {ReturnType<View>} */
let update;

/** Shows the view for the current URL. @param {boolean} isWanted whether the user navigated there */
function route(isWanted) {
  if (!who) return;
  const place = here();
  const next = place.path[0] ?? "log";
  const [view, link] = views.get(next) ?? [log, "log"];
  for (const a of document.querySelectorAll("header nav a")) {
    if (a.getAttribute("href") === `#/${link}`) a.setAttribute("aria-current", "page");
    else a.removeAttribute("aria-current");
  }
  if (next === name && update?.(place)) {
    const hasFocus = document.activeElement !== document.body && document.activeElement?.checkVisibility();
    if (isWanted && !hasFocus) main.focus({ preventScroll: true }); // the focused element was removed or hidden
    return;
  }
  shown.abort();
  shown = new AbortController();
  name = next;
  const focused = main.contains(document.activeElement) ? document.activeElement : null;
  main.className = next === "find" ? "log" : next; // both views share their styles
  main.replaceChildren();
  delete main.dataset["time"];
  main.scrollTop = 0;
  update = view({
    root: main,
    place,
    signal: shown.signal,
    who,
    title: (text) => (document.title = `${text} · Cairn`),
  });
  // Replacing the view removed the focused element, so focus the element with the same label in the new view.
  const label = focused?.getAttribute("aria-label");
  const same = label ? main.querySelector(`[aria-label="${CSS.escape(label)}"]`) : null;
  if (focused || isWanted) /** @type {HTMLElement} */ (same ?? main).focus();
  if (isWanted && !same) announce(document.title);
}

/** Identifies the user, and shows the sign-in form if the node requires a valid token. */
async function enter() {
  const failure = await comeBack();
  if (failure) return askForToken(failure);
  await keepSignedIn();
  try {
    const { headers, text } = await send("/v1/whoami");
    who = { ...parse(text), sql: headers.has("Cairn-Sql") };
    trouble.hidden = true;
    field.disabled = false;
    leave.hidden = !token.value;
    leave.textContent = leave.title = who?.name ? `Sign out ${who.name}` : "Sign out";
    looked = 0;
    renew();
  } catch (error) {
    if (error instanceof Problem && error.status === 401) {
      const refused = token.value !== "";
      if (!refused && (await token.borrow())) return enter();
      askForToken(refused ? error.message : "");
    } else {
      say(error);
      setTimeout(enter, 2000);
    }
  }
}

/** @param {string} refusal why the previous token was rejected */
function askForToken(refusal) {
  who = null;
  field.disabled = true; // the user might mistake the search box for the token field
  shown.abort();
  document.title = "Cairn";
  main.className = "enter";
  const input = h("input", { type: "password", id: "token", autocomplete: "off", required: true });
  show(
    main,
    h(
      "form",
      { submit: use },
      h("h1", null, "Sign in to this cluster"),
      providerButtons(),
      h("label", { for: "token" }, "Token"),
      input,
      h("button", null, "Sign in"),
      refusal && h("p", { class: "problem", role: "alert" }, refusal),
      h("p", { class: "note" }, "The token is kept until you close all Cairn tabs. An administrator creates one with:"),
      h("pre", null, "cairn token create me --read '*'"),
    ),
  );
  input.focus();
  /** @param {Event} event */
  function use(event) {
    event.preventDefault();
    token.set(input.value);
    enter();
  }
}

/** Shows a page-level error above the view. @param {unknown} error */
function say(error) {
  if (isLeft(error)) return;
  show(trouble, String(error));
  trouble.hidden = false;
}

/** The time of the last cluster status request. */
let looked = 0;
/** The last known cluster members. @type {import("./risk.js").Member[]} */
let members = [];

/** The position of the latest erasure or deletion that the page reflects. @type {number | undefined} */
let removed;

/** Reloads the view, so that erased or deleted data is no longer displayed. */
function renew() {
  name = "";
  route(false);
}

/** Polls the cluster status every few seconds, or every second while the node is unreachable. */
async function look() {
  if (reach.lostAt === 0 && Date.now() - looked < 4500) return;
  looked = Date.now();
  try {
    const found = await ask("/v1/cluster", { age: 3, once: true, within: 3 });
    if (reach.lostAt > 0) return;
    members = found.members;
    learn(found.time);
    const isLess = removed !== undefined && removed !== (found.removed ?? 0);
    removed = found.removed ?? 0;
    if (isLess) {
      // A view with unsaved input cancels the event, and refreshes its data itself.
      const reloads = main.dispatchEvent(new Event("removal", { cancelable: true }));
      if (reloads) renew();
    }
    const { level, short } = risk(found);
    health.className = `health ${level}`;
    const [nodes, rest = ""] = short.split(/(?=, )/);
    if (health.textContent !== short) show(health, nodes, h("span", null, rest));
    health.title = short;
    health.hidden = false;
    if (who) await countWork();
  } catch {
    // reach tracks an unreachable node. After an error response, the last status stays on display.
  }
}

/** Shows the number of problems that need intervention next to the Work link. */
async function countWork() {
  const { entries, held } = await ask("/v1/attention", { query: { consistency: "local" }, once: true });
  const n = entries.length + (held ? 1 : 0);
  const link = /** @type {HTMLElement} */ (document.querySelector('nav a[href="#/work"]'));
  show(link, "Work", n > 0 && [" ", h("span", { class: "count", "aria-hidden": "true" }, n)]);
  link.title = n > 0 ? `${n} need attention` : "";
}

/** Shows or hides the banner that reports an unreachable node and links to the other nodes. */
function lost() {
  trouble.hidden = reach.lostAt === 0;
  looked = 0;
  if (reach.lostAt === 0) {
    look();
    return;
  }
  health.className = "health bad";
  health.textContent = health.title = "No response";
  const others = members.filter(({ id, alive, http }) => alive && id !== reach.node && http.startsWith("http"));
  const links = others.map(({ id, http }) => {
    const follow = (/** @type {Event} */ { currentTarget }) =>
      /** @type {HTMLAnchorElement} */ (currentTarget).setAttribute("href", `${http}/ui/${location.hash}`);
    return [" ", h("a", { href: `${http}/ui/`, click: follow, class: "whole" }, id)];
  });
  show(
    trouble,
    `${reach.node ? `Node ${reach.node}` : "The node"} has not responded since ${at(reach.lostAt)}. The data shown may be stale. Retrying.`,
    links.length > 0 && [" Switch to another node:", links],
  );
}

/** @param {KeyboardEvent} event */
function keys(event) {
  const inText = event.target instanceof Element && event.target.closest("input, textarea, select");
  if (!["/", "?"].includes(event.key) || inText || event.ctrlKey || event.metaKey || event.altKey) return;
  event.preventDefault();
  if (event.key === "/") field.focus();
  else showKeys();
}

/** Expands all collapsed content before printing. */
function expand() {
  for (const button of main.querySelectorAll("button.expands")) if (button instanceof HTMLElement) button.click();
  for (const details of main.querySelectorAll("details")) details.open = true;
}

addEventListener("hashchange", () => route(true));
addEventListener("beforeprint", expand);
addEventListener("keydown", keys);
for (const type of ["pointerover", "focusin", "click"]) main.addEventListener(type, carryTime, { capture: true });
addEventListener("input", keepOut, { capture: true });
document.querySelector(".skip")?.addEventListener("click", () => main.focus());
leave.addEventListener("click", () => {
  token.forget();
  enter();
});
token.addEventListener("refused", () => who && enter());
reach.addEventListener("change", lost);
enter();
every(1000, new AbortController().signal, look);
