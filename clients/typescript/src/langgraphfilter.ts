// The filters of a search in the long-term memory of LangGraph.
import { isDeepStrictEqual } from "node:util";

/** Reports whether a value passes a filter. An object in a filter has operators such as `$gt`, or some members of the value. */
export function matches(value: unknown, filter: unknown): boolean {
  if (!isObject(filter)) return isEqual(value, filter);
  return Object.entries(filter).every(([name, wanted]) =>
    name.startsWith("$")
      ? holds(value, name, wanted)
      : isObject(value) && matches(Object.hasOwn(value, name) ? value[name] : null, wanted),
  );
}

function holds(value: unknown, operator: string, wanted: unknown): boolean {
  switch (operator) {
    case "$eq":
      return isEqual(value, wanted);
    case "$ne":
      return !isEqual(value, wanted);
    case "$in":
      return Array.isArray(wanted) && wanted.some((one) => isEqual(value, one));
    case "$nin":
      return !holds(value, "$in", wanted);
    case "$gt":
      return numberOf(value) > numberOf(wanted);
    case "$gte":
      return numberOf(value) >= numberOf(wanted);
    case "$lt":
      return numberOf(value) < numberOf(wanted);
    case "$lte":
      return numberOf(value) <= numberOf(wanted);
    default:
      throw new TypeError(`a filter can't have ${operator}: use $eq, $ne, $in, $nin, $gt, $gte, $lt or $lte`);
  }
}

function isEqual(value: unknown, wanted: unknown): boolean {
  return value === (wanted ?? null) || isDeepStrictEqual(value, wanted);
}

/** What is no number is neither larger nor smaller than anything. */
function numberOf(value: unknown): number {
  const isNumeric = typeof value === "string" ? value.trim() !== "" : ["number", "bigint"].includes(typeof value);
  return isNumeric ? Number(value) : Number.NaN;
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}
