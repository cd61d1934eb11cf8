// Buttons that change something in the cluster.

import { report } from "./announce.js";
import { h } from "./dom.js";
import { complaint } from "./later.js";

/**
 * A button that runs an action and shows its error. An irreversible action requires a confirming click.
 * @param {string} name
 * @param {() => Promise<any>} act
 * @param {{ sure?: string, effect?: string, about?: string | undefined, done?: string }} [options] sure: the confirmation label;
 *   effect: the consequence, shown during confirmation; about: the action's target, for
 *   screen readers; done: the success message
 */
export function act(name, act, { sure, effect, about, done } = {}) {
  const button = h(
    "button",
    {
      type: "button",
      name,
      click: press,
      blur: calm,
      keydown: (/** @type {KeyboardEvent} */ { key }) => key === "Escape" && calm(),
      title: effect,
      "aria-label": about && `${name} ${about}`,
    },
    name,
  );
  const place = h("span", { class: "act" }, button, effect && h("small", { class: "effect" }, effect));
  let asked = false;

  function calm() {
    if (!asked) return;
    asked = false;
    label(name);
  }
  /** @param {string} text */
  function label(text) {
    button.textContent = text;
    button.classList.toggle("sure", asked);
    if (about) button.setAttribute("aria-label", `${text} ${about}`);
  }
  /** @param {MouseEvent} event */
  async function press({ detail: clicks }) {
    if (button.ariaDisabled || (asked && clicks > 1)) return; // a double click must not confirm
    if (sure && !asked) {
      asked = true;
      label(sure);
      button.focus(); // Safari does not focus clicked buttons, and blur cancels the confirmation
      return;
    }
    asked = false;
    label(name);
    button.ariaDisabled = "true"; // a disabled button would lose the focus
    place.querySelector(".problem")?.remove();
    try {
      await act();
      if (done) report(done);
    } catch (error) {
      const why = complaint(error);
      if (why && place.isConnected) place.append(why);
      else if (why) report(why.textContent ?? ""); // a refresh has replaced the button meanwhile
    }
    button.ariaDisabled = null;
  }
  return place;
}
