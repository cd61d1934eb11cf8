// Run-time validation of option objects. The compiler does not check JavaScript callers or objects in variables, and an
// ignored option can remove a condition, a filter or the bound of a deletion.

/** Names that other event store clients use, in normalized form, and the corresponding options. */
const aliases = new Map([
  ["expectedversion", "version"],
  ["expectedrevision", "version"],
  ["expectedstreamversion", "version"],
  ["beforeversion", "before"],
  ["fromversion", "from"],
  ["fromposition", "after"],
  ["idempotencykey", "key"],
  ["maxcount", "limit"],
  ["prefix", "streamPrefix"],
  ["filter", "where"],
  ["url", "nodes"],
  ["initialstate", "begin"],
  ["evolve", "fold"],
]);

const normalized = (name: string) => name.toLowerCase().replace(/_|s$/g, "");

/** Methods that remove or replace data, definitions or progress, and their previews. */
const destructive = new Set([
  "deleteStreams",
  "delete",
  "truncate",
  "planDeletion",
  "expire",
  "planExpiry",
  "erase",
  "planErasure",
  "deleteGroup",
  "deleteProjection",
  "seekGroup",
  "dropParked",
  "defineProjection",
  "registerSchema",
]);

/** Options that are safe to ignore, unlike conditions and filters. Misspelling one causes a warning instead of an error. */
const harmless = new Set([
  "schemas",
  "fixed",
  "sessionReads",
  "recordDecisions",
  "attemptTimeout",
  "retryFor",
  "timeout",
  "signal",
  "origins",
  "batchSize",
]);

const warned = new Set<string>();

export function warnOnce(message: string): void {
  if (!warned.has(message)) console.warn(`cairn: ${message}`);
  warned.add(message);
}

/** Throws a TypeError for any unknown member, even if its value is undefined. */
export function checkStrictly<T extends object>(
  method: string,
  options: T,
  known: readonly (keyof T & string)[],
): void {
  const [name] = unknownNames(method, options, known);
  if (name !== undefined) throw new TypeError(describe(method, name, known));
}

/**
 * Throws a TypeError for an unknown option that is unsafe to ignore. It warns once about any other, because applications
 * share option objects between calls and keep their own members in them.
 */
export function checkOptions<T extends object>(method: string, options: T, known: readonly (keyof T & string)[]): void {
  if (destructive.has(method)) checkStrictly(method, options, known);
  for (const name of unknownNames(method, options, known)) {
    if (options[name as keyof T] === undefined) continue;
    const message = describe(method, name, known);
    const intended = suggestion(name, known);
    const misspelled = intended !== undefined && !(intended in options) && !harmless.has(intended);
    const eventAsOptions = method === "append" && name === "type";
    if (misspelled || eventAsOptions) throw new TypeError(message);
    warnOnce(message);
  }
}

function unknownNames(method: string, options: unknown, known: readonly string[]): string[] {
  // Unlike typeof, this distinguishes an options object from an array, date, promise or abort signal passed by mistake.
  const kind = Object.prototype.toString.call(options).slice("[object ".length, -1);
  if (kind !== "Object" && kind !== "Module") throw new TypeError(`${method}: options must be an object, got ${kind}`);
  return Object.keys(options as object).filter((name) => !known.includes(name));
}

function suggestion(name: string, known: readonly string[]): string | undefined {
  const given = normalized(name);
  const letters = (text: string) => [...text].sort().join(""); // also recognizes transposed letters
  return known.find((option) => letters(normalized(option)) === letters(given) || option === aliases.get(given));
}

function describe(method: string, name: string, known: readonly string[]): string {
  const intended = suggestion(name, known);
  const advice = intended ? `did you mean "${intended}"?` : `the options are ${known.join(", ")}`;
  return `${method}: unknown option "${name}"; ${advice}`;
}
