// Plots a numeric state field above the slider.

import { valueAt } from "./column.js";
import { draw, show } from "./dom.js";
import { isNumber, write } from "./json.js";

/**
 * Draws the value at a JSON pointer over the steps of a slider.
 * @param {SVGSVGElement} place
 * @param {string} pointer
 * @param {import("./steps.js").Step[]} steps
 */
export function plot(place, pointer, steps) {
  const values = steps
    .map((step) => valueAt(step.state, pointer))
    .map((value) => (isNumber(value) ? Number(write(value)) : Number.NaN));
  const known = values.filter(Number.isFinite);
  const low = Math.min(...known);
  const high = Math.max(...known);
  const right = Math.max(1, steps.length - 1);
  const points = values.flatMap((value, i) => {
    if (!Number.isFinite(value)) return [];
    const y = high === low ? 20 : 38 - (36 * (value - low)) / (high - low);
    return [`${((i / right) * 1000).toFixed(1)} ${y.toFixed(1)}`];
  });
  // Draw a step chart, because a value is constant until the next event.
  const line = points
    .map((point, i) => (i === 0 ? `M${point}` : `H${point.split(" ")[0]}V${point.split(" ")[1]}`))
    .join("");
  show(place, known.length > 1 && draw("path", { d: line }));
}
