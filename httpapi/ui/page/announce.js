// Status notifications, on screen and for screen readers.
import { show } from "./dom.js";

let fading = 0;

/** Announces a text to screen readers. @param {string} text */
export function announce(text) {
  const place = document.querySelector(".announced");
  if (place) show(place, text);
}

/** Briefly shows an action's result, and announces it to screen readers. @param {string} text */
export function report(text) {
  const place = document.querySelector(".reported");
  if (!place) return;
  show(place, text);
  clearTimeout(fading);
  fading = window.setTimeout(() => show(place), 10_000);
}
