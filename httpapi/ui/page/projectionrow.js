// The view of one projection row and its history.

import { links, to } from "./address.js";
import { path } from "./api.js";
import { h } from "./dom.js";
import { newestOfRow, ofRow, stepsWanted } from "./steps.js";
import { timeline } from "./timeline.js";
import { number } from "./words.js";

const linked = 3; // maximum number of streams linked above the history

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
    steps: async (until) => {
      const found = await ofRow(projection, key, until, stepsWanted(frame.place), frame.signal);
      return { ...found, omits: omissions(projection, found) };
    },
    newest: newestOfRow(projection, key, frame.signal),
  });
}

/**
 * Explains which events a row's history omits, and links to the streams that have them.
 * @param {string} projection
 * @param {import("./steps.js").Steps} found
 */
function omissions(projection, { steps, stoppedAt }) {
  const streams = [...new Set(steps.map(({ stream }) => stream).reverse())];
  const some = streams
    .slice(0, linked)
    .map((name, i) => [i > 0 && ", ", h("a", { href: links.stream(name) }, h("bdi", null, name))]);
  return [
    `Only events that ${projection} applied to this row are listed. `,
    stoppedAt !== undefined && [
      "The row stopped at ",
      h("a", { href: links.event(stoppedAt) }, `event ${number(stoppedAt)}`),
      ", so that event and later ones are missing. ",
    ],
    some.length > 0 && ["For all events, open ", some, streams.length > linked && " or another of its streams", "."],
  ];
}
