// JSON with exact integers: those beyond 2^53 are parsed as BigInt, and BigInt is encoded as a number.

/** The prefix of strings that temporarily represent a BigInt. It is random, so that it cannot collide with data. */
const mark = `${Array.from(crypto.getRandomValues(new Uint32Array(3)), String).join("-")}:`;

const texts = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;
/** Matches every integer that may be unsafe, but rarely digits inside a string such as an ID. */
const longNumber = /(?:^|[:,[])\s*-?\d{16}/;
const marked = new RegExp(`"${mark}(-?\\d+)"`, "g");

/** Reports whether the text has 16 consecutive digits. It skips ahead after each non-digit, so it beats a regular expression. */
function hasSixteenDigits(text: string): boolean {
  for (let end = 15, at = end; end < text.length;) {
    const code = text.charCodeAt(at);
    if (code < 0x30 || code > 0x39) {
      end = at + 16;
      at = end;
    } else if (end - at-- === 15) return true;
  }
  return false;
}

export function parse(text: string): unknown {
  if (!hasSixteenDigits(text) || !longNumber.test(text)) return JSON.parse(text);
  const safe = text.replace(texts, (token) =>
    token[0] === '"' || !/^-?\d+$/.test(token) || Number.isSafeInteger(Number(token)) ? token : `"${mark}${token}"`,
  );
  return JSON.parse(safe, (_, value) =>
    typeof value === "string" && value.startsWith(mark) ? BigInt(value.slice(mark.length)) : value,
  );
}

/** Encodes JSON on one line. It throws for NaN and infinities instead of writing null. */
export function stringify(value: unknown): string {
  return encode(value, false);
}

/** Like `stringify`, but it also throws for a Set or a Map whose entries would be lost. */
export function stringifyEvents(value: unknown): string {
  return encode(value, true);
}

function encode(value: unknown, keepsEntries: boolean): string {
  let found = false;
  const text = JSON.stringify(value, function (this: Record<string, unknown>, name, replaced) {
    const original = this[name]; // the application may have defined BigInt.prototype.toJSON
    if (typeof original === "bigint") {
      found = true;
      return `${mark}${original}`;
    }
    if (typeof replaced === "number" && !Number.isFinite(replaced))
      throw new TypeError(`${name}: JSON cannot represent ${replaced}`);
    if (keepsEntries && replaced?.size > 0 && ["Set", "Map"].includes(replaced[Symbol.toStringTag]))
      throw new TypeError(`${name}: JSON cannot represent a Set or a Map; use [...set] or Object.fromEntries(map)`);
    return replaced;
  });
  return found ? text.replace(marked, "$1") : text;
}

/** Returns a deep copy of a result of `parse`. */
export function copyJson<T>(value: T): T {
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map(copyJson) as T;
  const copy: T = { ...value };
  for (const key in copy) if (typeof copy[key] === "object") copy[key] = copyJson(copy[key]);
  return copy;
}

/** The type of a `T` after a round trip through JSON. */
export type Json<T> = unknown extends T
  ? T
  : T extends string | number | boolean | null
    ? T
    : T extends bigint
      ? number | bigint
      : T extends { toJSON(): infer J }
        ? Json<J>
        : T extends Unwritten
          ? null
          : T extends ReadonlyMap<unknown, unknown> | ReadonlySet<unknown> | RegExp
            ? Record<never, never>
            : T extends readonly (infer E)[]
              ? E[] extends T
                ? Json<E>[]
                : { [K in keyof T]: Json<T[K]> }
              : { [K in keyof T as IfWritten<T[K], K>]: Member<Required<T>[K]> };

// biome-ignore lint/suspicious/noConfusingVoidType: a function without a return statement returns void
type Unwritten = undefined | void | symbol | ((...given: never) => unknown);
type IfWritten<T, K> = unknown extends T ? K : [T] extends [undefined] ? K : [T] extends [Unwritten] ? never : K;
type Member<T> = unknown extends T ? T : T extends Unwritten ? undefined : Json<T>;

/**
 * Selects an overload: it resolves to `Then` if a round trip through JSON may change the type `T`, as for a `Date`. Otherwise, and for
 * void and type parameters, it matches no argument, so the compiler uses the next overload, which preserves `T`.
 */
export type IfJsonChanges<T, Then> = unknown extends T
  ? Then
  : [T] extends [Unwritten]
    ? never
    : [Json<T>] extends [T]
      ? never
      : Then;
