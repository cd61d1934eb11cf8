import type * as api from "./api.js";

/** The error of a call that Cairn did not do. `code` says why. */
export class CairnError extends Error {
  readonly code: string;

  constructor(code: string, message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = new.target.name;
    this.code = code;
  }
}

/** No node could serve the call. Nothing was written. */
export class Unavailable extends CairnError {
  constructor(message: string, options?: ErrorOptions) {
    super("unavailable", message, options);
  }
}

/**
 * It is not known whether a change happened. Appends are safe to repeat with the same ids: `ids`
 * has them.
 */
export class OutcomeUnknown extends CairnError {
  readonly ids: readonly string[];

  constructor(message: string, ids: readonly string[], options?: ErrorOptions) {
    super("outcome-unknown", message, options);
    this.ids = ids;
  }
}

/** An erasure was recorded, but data or processes remain, or the nodes are too old to verify that none do. */
export class ErasureIncomplete extends CairnError {
  readonly erasure: api.Erasure;

  constructor(erasure: api.Erasure, reason: string) {
    super("erasure-incomplete", `erasure ${erasure.id} was recorded, but ${reason}`);
    this.erasure = erasure;
  }
}

/** A decision with `failOnErased` depends on an event whose data were erased. Nothing was written. */
export class Erased extends CairnError {
  readonly stream: string;
  readonly version: number;
  readonly position: number;

  constructor({ stream, version, position }: Pick<api.Event, "stream" | "version" | "position">) {
    super("erased", `the decision depends on event ${version} of ${stream}, whose data were erased`);
    this.stream = stream;
    this.version = version;
    this.position = position;
  }
}

/** The row of a decision is out of date, because an event could not be applied to it. Nothing was written. */
export class RowStopped extends CairnError {
  readonly projection: string;
  readonly key: string;
  /** The position of the event, and why it failed. */
  readonly position: number;
  readonly reason: string;

  constructor(projection: string, key: string, { position, reason }: { position: number; reason: string }) {
    super(
      "row-stopped",
      `row ${key} of projection ${projection} stopped at position ${position}: ${reason}; correct the projection's definition`,
    );
    this.projection = projection;
    this.key = key;
    this.position = position;
    this.reason = reason;
  }
}

/** Where a response comes from. */
export interface Source {
  node: string;
  log: string;
  position: number;
}

/**
 * A node refused the request. There is a class for each reason, such as {@link ConditionFailed}.
 */
export class Problem extends CairnError {
  /** The problem document (RFC 9457). Its members depend on the code. */
  readonly document: api.Problem;
  /** Address of the node that refused. */
  readonly node: string;
  /** Id of the log, and the position as of which the node refused; "" and 0 = it does not say. */
  readonly log: string;
  readonly position: number;

  constructor(document: api.Problem, { node = "", log = "", position = 0 }: Partial<Source> = {}) {
    const code = document.type.slice(codePrefix.length);
    super(code, `${code}: ${document.detail || document.title}`);
    this.document = document;
    this.node = node;
    this.log = document.log ?? log;
    this.position = position;
  }
}

/** An append was refused because of events in the log. Read again, and decide again. */
export class Conflict extends Problem {}
/** A condition does not hold. */
export class ConditionFailed extends Conflict {}
/** A guard of a projection refuses the events. */
export class GuardFailed extends Conflict {}
/** Another append has used the id in the same stream. */
export class IdReused extends Conflict {}

/** The stream, event, row or other thing does not exist. */
export class NotFound extends Problem {}
/**
 * Events of a stream were deleted that the program goes on from. What it has made of them is out of
 * date: begin anew, and read the stream without `from`.
 */
export class Deleted extends Problem {}
/** The request is wrong, as `message` says. */
export class InvalidRequest extends Problem {}
/** An event is wrong, as `message` says. */
export class InvalidEvent extends Problem {}
/** The request or its result is too large. */
export class TooLarge extends Problem {}
/** The cluster asks for a token, or does not know this one. */
export class Unauthenticated extends Problem {}
/** The token lacks a right: `document.right`. */
export class Forbidden extends Problem {}

/**
 * A position or version is from a log that the cluster no longer has, after a restore or a
 * recovery.
 */
export class LogChanged extends Problem {}
/** A position is beyond the end of the log. */
export class BeyondEnd extends Problem {}

/** The program can't read an event of a later schema. Start its newer version. */
export class SchemaUnknown extends Problem {}
/** Data does not fit the schema of its type. */
export class SchemaViolation extends Problem {}
/** A projection can't take up the events. */
export class FoldFailed extends Problem {}
/** A definition of a projection, schema or group is wrong. */
export class BadDefinition extends Problem {}
/** The projection is being built. */
export class ProjectionBuilding extends Problem {}

/** Another worker has the event now. */
export class LeaseLost extends Problem {}
/** The event or timer is settled already. */
export class AlreadySettled extends Problem {}

/** Too few nodes have free disk space. Nothing was written. */
export class DiskFull extends Problem {}

const codePrefix = "urn:cairn:error:";

const classes: Record<string, typeof Problem> = Object.fromEntries(
  Object.entries({
    ConditionFailed,
    GuardFailed,
    IdReused,
    NotFound,
    Deleted,
    InvalidRequest,
    InvalidEvent,
    TooLarge,
    Unauthenticated,
    Forbidden,
    LogChanged,
    BeyondEnd,
    SchemaUnknown,
    SchemaViolation,
    FoldFailed,
    BadDefinition,
    ProjectionBuilding,
    LeaseLost,
    AlreadySettled,
    DiskFull,
  }).map(([name, type]) => [name.replace(/\B[A-Z]/g, "-$&").toLowerCase(), type]),
);

/** Returns the error for a problem document, or undefined if the document is not a node's. */
export function problemOf(document: unknown, source?: Partial<Source>): Problem | undefined {
  const problem = document as api.Problem | null;
  if (typeof problem !== "object" || !problem?.type?.startsWith?.(codePrefix)) return undefined;
  return new (classes[problem.type.slice(codePrefix.length)] ?? Problem)(problem, source);
}
