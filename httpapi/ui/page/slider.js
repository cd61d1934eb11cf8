// The slider over the events of a state, with a value drawn over it.

import { draw, h, show } from "./dom.js";
import { plot } from "./plot.js";
import { number, when } from "./words.js";

/** @typedef {import("./steps.js").Step} Step */

export class Slider {
  /** @type {Step[]} */
  #steps = [];

  /**
   * @param {(step: Step) => void} choose receives the step that the user selects
   */
  constructor(choose) {
    const slide = () => {
      const step = this.#steps[Number(this.input.value)];
      if (step) choose(step);
    };
    this.input = h("input", { type: "range", min: 0, "aria-label": "Event", input: slide, change: slide });
    this.line = draw("svg", { viewBox: "0 0 1000 40", preserveAspectRatio: "none", "aria-hidden": "true" });
    this.label = h("output", { class: "note" });
    this.element = h("div", { class: "steps" }, this.line, this.input, this.label);
  }

  /** @param {Step[]} steps */
  set steps(steps) {
    this.#steps = steps;
    this.input.max = String(steps.length - 1);
  }

  /** Moves the slider to one of its steps. @param {Step} step @param {boolean} isNow whether no event came after it */
  move(step, isNow) {
    const isMixed = this.#steps.some(({ stream }) => stream !== step.stream); // versions are per stream
    const begin = `${isNow ? "Now" : "As of"}${isMixed ? "" : ` version ${number(step.version)}`}: `;
    const end = `${isMixed ? ` of ${step.stream}` : ""}, ${when(step.time)}`;
    this.input.value = String(this.#steps.indexOf(step));
    this.input.setAttribute("aria-valuetext", `${begin}${step.type}${end}`);
    show(this.label, begin, h("bdi", null, step.type), end);
  }

  /** Draws a value over the slider. @param {string} pointer a JSON pointer; "" = none */
  plot(pointer) {
    if (pointer === "") show(this.line);
    else plot(this.line, pointer, this.#steps);
  }
}
