// A button that opens a popover. Escape, an outside click or moving the focus away closes it.
import { h } from "./dom.js";

/** @param {import("./dom.js").Child} label @param {...import("./dom.js").Child} content */
export function menu(label, ...content) {
  const panel = h("div", { class: "panel", hidden: true }, content);
  const button = h(
    "button",
    { type: "button", class: "opens", "aria-expanded": "false", click: () => open(Boolean(panel.hidden)) },
    label,
  );
  const element = h("div", { class: "menu", tabindex: -1, focusout: left, keydown: keys }, button, panel);

  /** @param {boolean} isOpen */
  function open(isOpen) {
    panel.hidden = !isOpen;
    button.setAttribute("aria-expanded", String(isOpen));
  }

  /** @param {FocusEvent} event */
  function left({ relatedTarget }) {
    const isInside = relatedTarget instanceof Node && element.contains(relatedTarget);
    if (!isInside && document.hasFocus()) open(false); // a date picker may be a separate window
  }

  /** @param {KeyboardEvent} event */
  function keys({ key }) {
    if (key === "Escape") close();
  }

  function close() {
    button.focus();
    open(false);
  }
  return { element, button, panel, close };
}
