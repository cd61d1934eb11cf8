// JSON with numbers as they were written: 12.40 stays 12.40, and 9007199254740993 is not rounded.

/** A number whose source text would not survive conversion to a JavaScript number. */
export class Exact {
  /** @param {string} text */
  constructor(text) {
    this.text = text;
  }
  /** Used only for change detection. Use write to serialize requests. */
  toJSON() {
    return this.text;
  }
}

/** @param {string} text @returns {any} */
export function parse(text) {
  const revive = /** @type {(this: any, key: string, value: any, context?: { source?: string }) => any} */ (
    (_, value, context) => {
      const written = context?.source;
      return typeof value === "number" && written !== undefined && String(value) !== written
        ? new Exact(written)
        : value;
    }
  );
  return JSON.parse(text, revive);
}

/** Whether JSON.parse exposes a number's source text. Browsers from before 2025 may not. */
export const keepsDigits = parse("1.0") instanceof Exact;

/** @param {any} value */
export const isNumber = (value) => typeof value === "number" || value instanceof Exact;

/** @param {any} value */
export const isObject = (value) =>
  typeof value === "object" && value !== null && !Array.isArray(value) && !(value instanceof Exact);

/** Writes a value without white space. @param {any} value @returns {string} */
export function write(value) {
  if (value instanceof Exact) return value.text;
  if (Array.isArray(value)) return `[${value.map(write).join(",")}]`;
  if (isObject(value)) {
    return `{${Object.entries(value)
      .map(([k, v]) => `${JSON.stringify(k)}:${write(v)}`)
      .join(",")}}`;
  }
  return JSON.stringify(value) ?? "null";
}

/** Formats a value for inline display, with strings unquoted. @param {any} value */
export const plain = (value) => (typeof value === "string" ? value : write(value));

/**
 * Maps JSON pointers to a state's leaf values. Arrays and empty objects count as leaves.
 * @param {any} state
 * @param {string} [pointer]
 * @param {Map<string, any>} [found]
 */
export function flatten(state, pointer = "", found = new Map()) {
  if (!isObject(state) || Object.keys(state).length === 0) return found.set(pointer, state);
  for (const [key, value] of Object.entries(state)) {
    flatten(value, `${pointer}/${key.replaceAll("~", "~0").replaceAll("/", "~1")}`, found);
  }
  return found;
}

/** Converts a JSON pointer to dot notation: /owner/name becomes owner.name. @param {string} pointer */
export const dotted = (pointer) => pointer.slice(1).replaceAll("/", ".").replaceAll("~1", "/").replaceAll("~0", "~");
