// Helpers for the parts of a view that load asynchronously.

import { isLeft, Problem } from "./api.js";
import { h, show } from "./dom.js";

/**
 * Returns a placeholder element immediately, and fills it when the promise settles.
 * @param {Promise<import("./dom.js").Child>} answer
 */
export function later(answer) {
  const place = h("div", { class: "later loading" });
  answer.catch(complaint).then((children) => {
    show(place, children);
    place.classList.remove("loading"); // an empty result must not look as if it were still loading
  });
  return place;
}

/**
 * Returns a function that creates a new abort signal and aborts the previous one, for requests where only the latest
 * matters.
 * @param {AbortSignal} signal aborts all of the signals
 */
export function latest(signal) {
  let last = new AbortController();
  return () => {
    last.abort();
    last = new AbortController();
    return AbortSignal.any([signal, last.signal]);
  };
}

/** Renders an error message, or returns null for an aborted request or an unknown route. @param {any} error */
export function complaint(error) {
  if (isLeft(error) || isOlder(error)) return null;
  const isRight = error instanceof Problem && error.status === 403;
  const right = isRight && error.body["right"];
  const text = right ? `Missing permission: ${right}` : isRight ? "Your token may not read this." : error.message;
  return h("p", { class: "problem", role: "alert" }, text);
}

/**
 * Reports whether the node lacks the route. During a rolling upgrade, an older node may respond at the same address.
 * @param {any} error
 */
const isOlder = (error) => error instanceof Problem && error.message.startsWith("there is no route");

/**
 * Returns a span that is filled with optional text when it arrives. Errors leave it empty.
 * @param {Promise<import("./dom.js").Child>} words
 */
export function afterwards(words) {
  const place = h("span");
  words.then(
    (children) => show(place, children),
    () => {},
  );
  return place;
}

/**
 * Returns an element that shows initial content and loads fuller content when it becomes visible.
 * @param {import("./dom.js").Child} first It must not be empty, or browsers may never report it as visible.
 * @param {() => Promise<import("./dom.js").Child>} better
 */
export function onSight(first, better) {
  const place = h("span", null, first);
  const observer = new IntersectionObserver((entries) => {
    if (!entries.some((entry) => entry.isIntersecting)) return;
    observer.disconnect();
    better().then(
      (children) => show(place, children),
      () => {}, // the initial content is still correct
    );
  });
  observer.observe(place);
  return place;
}
