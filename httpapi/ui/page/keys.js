// The keyboard shortcut dialog, which the ? key opens.
import { h } from "./dom.js";

const all = [
  ["/", "Find anything"],
  ["↑ ↓", "Step through a list of events; also Page Up, Page Down, Home and End"],
  ["← →", "Move a slider through time"],
  ["Tab", "Move from an event in the log to its details"],
  ["Space", "Stop or start the live log"],
  ["Esc", "Close the event, or this list"],
  ["Ctrl Enter", "Run the SQL query"],
  ["?", "This list"],
];

export function showKeys() {
  if (document.querySelector("dialog")) return;
  const dialog = h(
    "dialog",
    { "aria-label": "Shortcuts", close: () => dialog.remove(), keydown: (event) => event.stopPropagation() },
    h("h2", null, "Shortcuts"),
    h(
      "dl",
      { class: "facts" },
      all.map(([key, does]) => h("div", null, h("dt", null, h("kbd", null, key)), h("dd", null, does))),
    ),
    h("button", { type: "button", click: () => dialog.close() }, "Close"),
  );
  document.body.append(dialog);
  dialog.showModal();
}
