// Hash routing: every view has a URL such as #/log?type=OrderPaid&event=812. The fragment is never sent to a server.

/**
 * A parsed route: the decoded path segments and the query.
 * @typedef {{ path: string[], query: URLSearchParams }} Place
 */

/**
 * Browsers limit how often a page may change its address: Safari allows 100 changes in 30 seconds, and Chrome ignores those
 * after 200 in 10 seconds. A slider makes more. So after a burst the address bar follows only once a second.
 */
const burst = 50;
/** Timestamps of recent URL replacements. @type {number[]} */
let written = [];
/**
 * A throttled URL update, and the URL that the address bar still shows.
 * @type {{ address: string, shown: string } | null}
 */
let pending = null;

const current = () => (pending?.shown === location.hash ? pending.address : location.hash);

/** @param {string} address */
function replace(address) {
  written = written.filter((time) => performance.now() - time < 30_000);
  if (!pending && written.length < burst) {
    written.push(performance.now());
    history.replaceState(null, "", address);
    return;
  }
  if (!pending) setTimeout(catchUp, 1000);
  pending = { address, shown: location.hash };
}

function catchUp() {
  const address = current();
  pending = null;
  written.push(performance.now());
  if (address !== location.hash) history.replaceState(null, "", address);
}

/** Updates the URL's parameters without rendering the view again. @param {Record<string, string | null>} changes */
export const note = (changes) => replace(changed(here(), changes));

export const here = () => placeOf(current());

/** @param {string} address @returns {Place} */
export function placeOf(address) {
  const [path = "", query = ""] = cut(address.replace(/^#\/?/, ""), "?");
  const parts = path.split("/").filter(Boolean).map(unescaped);
  return { path: parts.length > 0 ? parts : ["log"], query: new URLSearchParams(query) };
}

/** @param {string} text @param {string} at */
function cut(text, at) {
  const i = text.indexOf(at);
  return i < 0 ? [text] : [text.slice(0, i), text.slice(i + 1)];
}

/** @param {string} part */
function unescaped(part) {
  try {
    return decodeURIComponent(part);
  } catch {
    return part; // malformed escape, such as a lone %
  }
}

/**
 * Builds a view's URL, omitting null and empty parameters.
 * @param {string[]} path
 * @param {URLSearchParams | Record<string, string | number | null | undefined>} [query]
 */
export function to(path, query = {}) {
  const given = query instanceof URLSearchParams ? [...query] : Object.entries(query);
  const kept = new URLSearchParams(
    given.filter(([, v]) => v !== null && v !== undefined && v !== "").map(([k, v]) => [k, String(v)]),
  );
  return `#/${path.map(encodeURIComponent).join("/")}${kept.size > 0 ? `?${kept}` : ""}`;
}

/**
 * Returns the route's URL with some parameters changed. A null value removes the parameter.
 * @param {Place} place
 * @param {Record<string, string | number | null>} changes
 */
export function changed(place, changes) {
  const query = new URLSearchParams(place.query);
  for (const [name, value] of Object.entries(changes)) {
    if (value === null) query.delete(name);
    else query.set(name, String(value));
  }
  return to(place.path, query);
}

/**
 * Navigates to a URL. Transient navigation (`passing`), such as dragging a slider, adds no history entry.
 * @param {string} address
 * @param {{ passing?: boolean }} [how]
 */
export function go(address, { passing = false } = {}) {
  if (address === current()) return;
  if (passing) replace(address);
  else {
    if (pending) pending.address = pending.shown; // this navigation supersedes the throttled update
    history.pushState(null, "", address);
  }
  dispatchEvent(new HashChangeEvent("hashchange"));
}

/** URL builders for named resources. */
export const links = {
  /** @param {string} name */
  stream: (name) => to(["stream", name]),
  /** @param {number} position */
  event: (position) => to(["log"], { event: position }),
  /** @param {string} projection @param {string} key */
  row: (projection, key) => to(["row", projection, key]),
  /** @param {string} name */
  projection: (name) => to(["projection", name]),
  /** @param {string} name */
  group: (name) => to(["work", name]),
};
