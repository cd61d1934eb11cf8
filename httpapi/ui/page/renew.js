// Updates live lists without disturbing the user.

/** The serialized item from which each element was rendered. @type {WeakMap<Element, string>} */
const contents = new WeakMap();

/**
 * Reconciles an element's children with a list of items. Unchanged children are kept, which preserves scroll position,
 * selection and focus. A button awaiting confirmation is also kept, with the count that it displayed.
 * @template T
 * @param {Element} parent
 * @param {T[]} items
 * @param {(item: T) => string} key identifies an item
 * @param {(item: T) => HTMLElement} make
 */
export function renew(parent, items, key, make) {
  const old = new Map([...parent.children].map((child) => [/** @type {HTMLElement} */ (child).dataset["key"], child]));
  /** @type {Set<Element>} */
  const kept = new Set();
  let next = parent.firstElementChild;
  const focused = parent.contains(document.activeElement) ? document.activeElement : null;
  for (const item of items) {
    const name = key(item);
    const content = JSON.stringify(item);
    let child = /** @type {HTMLElement | undefined} */ (old.get(name));
    old.delete(name);
    if (!child || (contents.get(child) !== content && !child.querySelector("button.sure"))) {
      const made = make(item);
      made.dataset["key"] = name;
      contents.set(made, content);
      if (child) {
        if (child === next) next = made;
        keepTyped(child, made);
        child.replaceWith(made);
        if (focused && child.contains(focused)) twin(focused, made).focus();
      }
      child = made;
    }
    kept.add(child);
    // Moving the focused child would cancel its confirmation. The children that it skips move behind it in their turn.
    if (child === next || child.contains(document.activeElement)) next = child.nextElementSibling;
    else parent.insertBefore(child, next);
  }
  for (const child of [...parent.children]) if (!kept.has(child)) child.remove();
  if (focused && !parent.contains(document.activeElement)) {
    const around = parent.closest("section, aside, main");
    if (around instanceof HTMLElement) focusable(around).focus({ preventScroll: true });
  }
}

/** Copies user input to the new item's fields, by name. @param {Element} old @param {Element} item */
function keepTyped(old, item) {
  const typed = new Map([...old.querySelectorAll("input")].map(({ name, value }) => [name, value]));
  for (const field of item.querySelectorAll("input")) field.value = typed.get(field.name) ?? field.value;
}

/**
 * Finds an element's counterpart in a new item, falling back to the item.
 * @param {Element} old @param {HTMLElement} item
 */
function twin(old, item) {
  const nameOf = (/** @type {Element} */ one) =>
    (one.getAttribute("name") ?? one.getAttribute("href"))?.replace(/[\d,]+$/, "");
  /** @type {NodeListOf<HTMLElement>} */
  const all = item.querySelectorAll("[name], [href]");
  return [...all].find((one) => nameOf(one) === nameOf(old)) ?? focusable(item);
}

/** @param {HTMLElement} element */
function focusable(element) {
  element.tabIndex = -1;
  return element;
}
