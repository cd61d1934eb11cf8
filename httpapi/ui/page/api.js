// Requests to the public API of the node that served the page.

import { report } from "./announce.js";
import { parse } from "./json.js";
import { reach } from "./reach.js";
import { token } from "./token.js";

/** An error response from the node, in the problem details format of RFC 9457. */
export class Problem extends Error {
  /** @param {number} status @param {Record<string, any>} body */
  constructor(status, body) {
    const code = String(body["type"] ?? "").replace("urn:cairn:error:", "");
    const said = code === "no-leader" ? null : (body["detail"] ?? body["message"]);
    super(said ?? body["title"] ?? `the node responded with status ${status}`);
    this.status = status;
    this.body = body;
    this.code = code;
  }
}

/** The error thrown when the node does not respond. */
class Unreachable extends Error {}

const root = new URL("../", document.baseURI); // the page is under ui/, even behind a proxy that adds a prefix

const patience = 15; // default request timeout in seconds

/**
 * Request options. A string body is sent unchanged. media is the content type, JSON by default. age accepts a cached
 * response up to that many seconds old, which saves the node work. within is the timeout in seconds. once makes a read
 * fail instead of waiting for an unreachable node.
 * @typedef {{ method?: string, query?: Record<string, any>, body?: any, media?: string, age?: number, within?: number, once?: boolean,
 *   signal?: AbortSignal | undefined }} Request
 */

/**
 * Template tag that builds a route path and escapes the interpolated names.
 * @param {TemplateStringsArray} texts
 * @param {...(string | number)} names
 */
export const path = (texts, ...names) => String.raw(texts, ...names.map((name) => encodeURIComponent(name)));

/**
 * Sends a request and returns the response's headers and text. Reads wait for an unreachable node, so that the view
 * that the user selected in the meantime appears when the node is back.
 * @param {string} path
 * @param {Request} [request]
 */
export async function send(path, request = {}) {
  const isRead = ["GET", "HEAD"].includes(request.method ?? "GET");
  for (;;) {
    const answer = await attempt(path, request);
    reach.note(answer !== null);
    if (answer) return answer;
    if (!isRead) throw new Unreachable("No response from the node. The outcome is unknown: check before retrying.");
    if (request.once) throw new Unreachable("The node is not responding.");
    await reach.back(request.signal);
  }
}

/**
 * @param {string} path
 * @param {Request} request
 * @returns {Promise<{ headers: Headers, text: string } | null>} null = the node is not responding
 */
async function attempt(
  path,
  { method = "GET", query = {}, body, media = "application/json", age, within = patience, signal },
) {
  /** @type {Record<string, string>} */
  const headers = {};
  if (token.value) headers["Authorization"] = `Bearer ${token.value}`;
  if (path === "/v1/streams") headers["Cairn-Short-Pages"] = "true"; // a page may then be empty, and still have `next`
  if (age) headers["Cache-Control"] = `max-age=${age}`;
  if (body !== undefined) headers["Content-Type"] = media;
  // The page retries no write, but a browser or a proxy may. An append is identified by the IDs of its events.
  if (method !== "GET" && path !== "/v1/append") {
    headers["Idempotency-Key"] = crypto.getRandomValues(new Uint32Array(4)).join("-"); // randomUUID needs HTTPS
  }
  const late = AbortSignal.timeout(within * 1000);
  let response;
  let text;
  try {
    response = await fetch(address(path, query), {
      method,
      headers,
      body: body === undefined || typeof body === "string" ? (body ?? null) : JSON.stringify(body),
      signal: signal ? AbortSignal.any([signal, late]) : late,
      credentials: "same-origin",
    });
    text = await response.text();
  } catch (error) {
    if (signal?.aborted) throw error;
    return null;
  }
  reach.node = response.headers.get("Cairn-Node") ?? reach.node;
  const warning = response.headers.get("Cairn-Warning");
  if (warning) report(`Warning: ${warning}.`);
  if (response.ok) return { headers: response.headers, text };
  /** @type {Record<string, any>} */
  let problem = {};
  try {
    problem = parse(text);
  } catch {
    if (response.status >= 502) return null; // a proxy reports that the node is unreachable
  }
  if (response.status === 401) token.refused();
  throw new Problem(response.status, problem);
}

/** @param {string} path @param {Record<string, any>} query An array becomes a repeated parameter. */
function address(path, query) {
  const url = new URL(path.replace(/^\//, ""), root);
  for (const [name, value] of Object.entries(query)) {
    for (const one of [value].flat()) {
      if (one !== undefined && one !== null && one !== "") url.searchParams.append(name, one);
    }
  }
  return url;
}

/**
 * Sends a request and returns the parsed JSON response.
 * @param {string} path
 * @param {Request} [request]
 * @returns {Promise<any>}
 */
export async function ask(path, request) {
  const { text } = await send(path, request);
  /** @type {any} */
  const found = text === "" ? null : parse(text);
  // A page of rows can end among erased rows, before it has found any other. Searches and counts handle that themselves.
  const isBetweenRows = path.endsWith("/rows") && found?.rows?.length === 0 && found.next;
  if (!isBetweenRows || request?.query?.where || request?.query?.count) return found;
  const later = await ask(path, { ...request, query: { ...request?.query, after: found.next } });
  return { deleted: found.deleted, ...later }; // only the first page reports deleted streams
}

/** Returns the cursor in the `next` URL of a page. @param {string} next */
export const cursorOf = (next) => new URLSearchParams(next.split("?")[1]).get("after");

/**
 * Returns the items of all pages. Nodes up to release 0.5 reject the paging parameters, and send the whole list.
 * @param {string} member
 * @param {(paging: Record<string, any>) => Promise<any>} read fetches one page
 * @returns {Promise<any[]>}
 */
export async function wholeList(member, read) {
  const all = [];
  try {
    for (let after; ;) {
      const page = await read({ after, limit: 10000 });
      all.push(...(page[member] ?? []));
      if (!page.next) return all;
      after = cursorOf(page.next);
    }
  } catch (error) {
    if (!(error instanceof Problem && error.status === 400)) throw error;
    return (await read({}))[member] ?? [];
  }
}

/** Matches server-generated event IDs. */
export const isID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

/** Reports whether a request was aborted, for example because the user left the view. @param {unknown} error */
export const isLeft = (error) => error instanceof DOMException && error.name === "AbortError";

/** Converts an error response to null, and rethrows any other error. @param {unknown} error */
export function noneIfRefused(error) {
  if (error instanceof Problem) return null;
  throw error;
}

/**
 * Fetches resources by name and omits those that do not exist, because a token may name resources that have not been
 * created yet.
 * @param {string[]} names
 * @param {(name: string) => string} path
 * @param {Request} request
 * @returns {Promise<any[]>}
 */
export async function each(names, path, request) {
  const found = await Promise.all(
    names.map((name) =>
      ask(path(name), request).catch((error) => {
        if (error instanceof Problem && error.status === 404) return null;
        throw error;
      }),
    ),
  );
  return found.filter((one) => one !== null);
}
