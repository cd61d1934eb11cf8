// Inspection and copying of object graphs, without calling getters.

/** A shallow snapshot of an object. */
export interface Contents {
  properties: [string | symbol, PropertyDescriptor][];
  /** The entries of a map or a set, or the time of a date. */
  entries: [unknown, unknown][];
}

/** Reports whether a value is an object or a function, which === compares by reference. */
export function isReference(value: unknown): value is object {
  return isObject(value) || typeof value === "function";
}

export function isObject(value: unknown): value is object {
  return typeof value === "object" && value !== null;
}

const builtIns = new WeakMap<object, string>();

/**
 * Returns "Object", "Array", "Map", "Set" or "Date" if that is exactly the value's class, and otherwise "". It checks the
 * constructor's source instead of its identity, because Jest runs tests in a VM context with separate copies of these classes.
 */
function builtInOf(value: object): string {
  const prototype = Object.getPrototypeOf(value) ?? Object.prototype;
  let name = builtIns.get(prototype);
  if (name === undefined) {
    const owner = Object.getOwnPropertyDescriptor(prototype, "constructor")?.value;
    const source = typeof owner === "function" ? Function.prototype.toString.call(owner) : "";
    name = /^function (Object|Array|Map|Set|Date)\(\)\s*\{\s*\[native code\]/.exec(source)?.[1] ?? "";
    builtIns.set(prototype, name);
  }
  return name;
}

/** Reports whether a value is a plain object, array, map, set or date. Other classes may have fields that cannot be copied. */
export function isPlain(value: unknown): value is object {
  return isObject(value) && builtInOf(value) !== "";
}

export function haveSameClass(a: object, b: object): boolean {
  return isPlain(a) ? builtInOf(a) === builtInOf(b) : Object.getPrototypeOf(a) === Object.getPrototypeOf(b);
}

export function contentsOf(value: object): Contents {
  if (typeof value === "function") return { entries: [], properties: [] };
  const kind = builtInOf(value);
  const isCollection = value instanceof Map || value instanceof Set || ["Map", "Set"].includes(kind);
  const entries: Contents["entries"] = isCollection ? [...(value as Set<unknown>).entries()] : [];
  if (value instanceof Date || kind === "Date") entries.push(["time", (value as Date).getTime()]);
  return {
    entries,
    properties: Reflect.ownKeys(value).map((key) => [key, Object.getOwnPropertyDescriptor(value, key) ?? {}]),
  };
}

export function membersOf({ properties, entries }: Contents): unknown[] {
  const members: unknown[] = [];
  for (const [key, { value }] of properties) members.push(key, value);
  for (const [key, value] of entries) members.push(key, value);
  return members;
}

export function differs(object: object, original: Contents): boolean {
  const before = membersOf(original);
  const now = membersOf(contentsOf(object));
  return before.length !== now.length || before.some((member, i) => !Object.is(member, now[i]));
}

/** Returns the objects that can be reached from `root` through objects that satisfy `includes`. */
export function reachable(root: unknown, includes: (value: unknown) => value is object): Map<object, Contents> {
  const found = new Map<object, Contents>(includes(root) ? [[root, contentsOf(root)]] : []);
  for (const contents of found.values())
    for (const member of membersOf(contents))
      if (includes(member) && !found.has(member)) found.set(member, contentsOf(member));
  return found;
}

/** Returns a function that reports whether an object in `root` has been modified since this call. It misses private fields. */
export function watch(root: unknown): () => boolean {
  const snapshots = [...reachable(root, isObject)];
  return () => snapshots.some(([object, original]) => differs(object, original));
}

/** Returns `root` with copies of the plain objects in `parts`. All other objects keep their identity. */
export function withCopies<T>(root: T, parts: ReadonlyMap<object, Contents>): T {
  const copies = new Map<unknown, object>();
  for (const part of parts.keys()) {
    const prototype = Object.getPrototypeOf(part);
    copies.set(part, prototype ? new prototype.constructor() : Object.create(null));
  }
  const replace = (member: unknown) => copies.get(member) ?? member;
  for (const [part, contents] of parts) {
    const copy = copies.get(part) as object;
    fill(copy, contents, replace);
    if (!Object.isExtensible(part)) Object.preventExtensions(copy);
  }
  return replace(root) as T;
}

/** Resets a plain object to a snapshot. */
export function restore(target: object, original: Contents): void {
  for (const key of Reflect.ownKeys(target)) Reflect.deleteProperty(target, key);
  if (["Map", "Set"].includes(builtInOf(target))) (target as Set<unknown>).clear();
  fill(target, original, (member) => member);
}

function fill(target: object, { properties, entries }: Contents, replace: (member: unknown) => unknown): void {
  for (const [key, property] of properties) {
    const value = replace(property.value);
    const ordinary = property.writable && property.enumerable && property.configurable;
    // Assignment is faster, but would call an inherited setter such as __proto__.
    if (ordinary && !(key in target)) (target as Record<PropertyKey, unknown>)[key] = value;
    else Object.defineProperty(target, key, "value" in property ? { ...property, value } : property);
  }
  const kind = builtInOf(target);
  for (const [key, value] of entries) {
    if (kind === "Map") (target as Map<unknown, unknown>).set(replace(key), replace(value));
    else if (kind === "Set") (target as Set<unknown>).add(replace(value));
    else (target as Date).setTime(value as number);
  }
}
