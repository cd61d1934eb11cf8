/**
 * Returns a deep copy of plain objects, arrays, maps, sets and dates. Other values keep their identity: class instances
 * because their private fields cannot be copied, and deeply frozen objects because applications compare them with `===`.
 */
export function copyState<T>(value: T, copies: Map<unknown, unknown> = new Map()): T {
  if (typeof value !== "object" || value === null) return value;
  if (copies.has(value)) return copies.get(value) as T;
  const prototype = Object.getPrototypeOf(value);
  if (prototype === Date.prototype) return new Date(Number(value)) as T;
  if (value instanceof Set && prototype === Set.prototype) {
    copies.set(value, new Set(value));
  } else if (value instanceof Map && prototype === Map.prototype) {
    const copy = new Map();
    copies.set(value, copy);
    for (const [key, member] of value) copy.set(key, copyState(member, copies));
  } else if ([Object.prototype, Array.prototype, null].includes(prototype)) {
    copyProperties(value, copies);
  }
  return (copies.get(value) ?? value) as T;
}

/** Adds the copy of a plain object or an array to `copies`. Accessors remain accessors. */
function copyProperties(value: object, copies: Map<unknown, unknown>): void {
  const copy = Array.isArray(value) ? [] : Object.create(Object.getPrototypeOf(value));
  copies.set(value, copy);
  let immutable = Object.isFrozen(value);
  const properties = Object.getOwnPropertyDescriptors(value);
  for (const property of Object.values(properties)) {
    const member: unknown = copyState(property.value, copies);
    if (Object.is(member, property.value)) continue;
    property.value = member;
    immutable = false;
  }
  copies.set(value, immutable ? value : Object.defineProperties(copy, properties));
}
