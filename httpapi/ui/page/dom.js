// DOM helpers. Elements are built from text and attributes, never from markup, so event content cannot inject HTML. The
// server's Content-Security-Policy enforces this.

/** @typedef {Node | string | number | null | undefined | false | Child[]} Child Null, undefined and false are omitted. */
/** @typedef {Record<string, string | number | boolean | null | undefined | ((event: any) => void)>} Properties */

/**
 * Creates an HTML element. Function-valued properties become event listeners.
 * @template {keyof HTMLElementTagNameMap} Name
 * @param {Name} name
 * @param {Properties | null} [properties]
 * @param {...Child} children
 * @returns {HTMLElementTagNameMap[Name]}
 */
export function h(name, properties, ...children) {
  return fill(document.createElement(name), properties, children);
}

/**
 * Creates an SVG element, like h.
 * @template {keyof SVGElementTagNameMap} Name
 * @param {Name} name
 * @param {Properties | null} [properties]
 * @param {...Child} children
 * @returns {SVGElementTagNameMap[Name]}
 */
export function draw(name, properties, ...children) {
  return fill(document.createElementNS("http://www.w3.org/2000/svg", name), properties, children);
}

/**
 * @template {Element} E
 * @param {E} element
 * @param {Properties | null | undefined} properties
 * @param {Child[]} children
 */
function fill(element, properties, children) {
  for (const [name, value] of Object.entries(properties ?? {})) {
    if (typeof value === "function") element.addEventListener(name, value);
    else if (name.startsWith("aria-") && value === true) element.setAttribute(name, "true");
    else if (value === true) element.setAttribute(name, "");
    else if (value !== false && value !== null && value !== undefined) element.setAttribute(name, String(value));
  }
  element.append(...nodes(children));
  return element;
}

/**
 * Replaces an element's children.
 * @param {Element} element
 * @param {...Child} children
 */
export function show(element, ...children) {
  element.replaceChildren(...nodes(children));
}

/** A view's heading. @param {Child} above the breadcrumb @param {Child} title @param {...Child} tools */
export const heading = (above, title, ...tools) =>
  h(
    "div",
    { class: "heading" },
    h("div", null, above && h("p", { class: "note" }, above), h("h1", null, title)),
    h("div", { class: "buttons" }, tools),
  );

/** Marks one event in a list as selected. @param {Element} list @param {number} position */
export function mark(list, position) {
  list.querySelector("[aria-current]")?.removeAttribute("aria-current");
  list.querySelector(`[data-position="${position}"]`)?.setAttribute("aria-current", "true");
}

/** Resolves after the next paint. In a hidden tab, that is when the tab becomes visible. @returns {Promise<void>} */
export const painted = () => new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)));

/** @param {Child[]} children @returns {(Node | string)[]} */
function nodes(children) {
  return children.flatMap((child) => {
    if (Array.isArray(child)) return nodes(child);
    if (child === null || child === undefined || child === false) return [];
    return child instanceof Node ? child : visible(String(child));
  });
}

// Control characters, and those that hide text or turn its direction.
// biome-ignore lint/suspicious/noControlCharactersInRegex: they are what it looks for
const hidden = /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u00ad\u200b\u2028-\u202e\u2060-\u206f\ufeff\ufff9-\ufffb]/g;

/**
 * Makes characters visible that could hide text or change how the rest is read.
 * @param {string} text
 */
export function visible(text) {
  return text.replace(hidden, (c) => {
    const code = c.charCodeAt(0);
    return code < 32 ? String.fromCharCode(0x2400 + code) : `⟨${code.toString(16).toUpperCase().padStart(4, "0")}⟩`;
  });
}

/** A button that copies a text to the clipboard. @param {string} text @param {string} [name] */
export function copies(text, name = "Copy") {
  const button = h("button", { type: "button", class: "quiet", click: copy }, name);
  async function copy() {
    try {
      await navigator.clipboard.writeText(text);
      button.textContent = "Copied";
    } catch {
      button.textContent = "Select the text to copy it"; // the Clipboard API requires HTTPS or localhost
    }
  }
  return button;
}
