// The view of one projection row and its history.

import { links, to } from "./address.js";
import { path } from "./api.js";
import { h } from "./dom.js";
import { newestOfRow, ofRow, stepsWanted } from "./steps.js";
import { timeline } from "./timeline.js";

/** @type {import("./main.js").View} */
export function row(frame) {
  const [, projection = "", key = ""] = frame.place.path;
  frame.title(`${key} in ${projection}`);
  const state = path`/v1/projections/${projection}/rows/${key}`;
  return timeline(frame, {
    name: key,
    about: ["Row of projection ", h("a", { href: links.projection(projection) }, projection)],
    missing: "There is no such row.",
    list: to(["projection", projection], { search: key }),
    state,
    isRow: true,
    steps: (until) => ofRow(projection, key, until, stepsWanted(frame.place), frame.signal),
    newest: newestOfRow(projection, key, frame.signal),
  });
}
