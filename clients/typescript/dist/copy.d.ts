/**
 * Returns a deep copy of plain objects, arrays, maps, sets and dates. Other values keep their identity: class instances
 * because their private fields cannot be copied, and deeply frozen objects because applications compare them with `===`.
 */
export declare function copyState<T>(value: T, copies?: Map<unknown, unknown>): T;
