import type * as api from "./api.js";
/** The error of a call that Cairn did not do. `code` says why. */
export declare class CairnError extends Error {
    readonly code: string;
    constructor(code: string, message: string, options?: ErrorOptions);
}
/** No node could serve the call. Nothing was written. */
export declare class Unavailable extends CairnError {
    constructor(message: string, options?: ErrorOptions);
}
/**
 * It is not known whether a change happened. Appends are safe to repeat with the same ids: `ids`
 * has them.
 */
export declare class OutcomeUnknown extends CairnError {
    readonly ids: readonly string[];
    constructor(message: string, ids: readonly string[], options?: ErrorOptions);
}
/** An erasure was recorded, but data or processes remain, or the nodes are too old to verify that none do. */
export declare class ErasureIncomplete extends CairnError {
    readonly erasure: api.Erasure;
    constructor(erasure: api.Erasure, reason: string);
}
/** A decision with `failOnErased` depends on an event whose data were erased. Nothing was written. */
export declare class Erased extends CairnError {
    readonly stream: string;
    readonly version: number;
    readonly position: number;
    constructor({ stream, version, position }: Pick<api.Event, "stream" | "version" | "position">);
}
/** The row of a decision is out of date, because an event could not be applied to it. Nothing was written. */
export declare class RowStopped extends CairnError {
    readonly projection: string;
    readonly key: string;
    /** The position of the event, and why it failed. */
    readonly position: number;
    readonly reason: string;
    constructor(projection: string, key: string, { position, reason }: {
        position: number;
        reason: string;
    });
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
export declare class Problem extends CairnError {
    /** The problem document (RFC 9457). Its members depend on the code. */
    readonly document: api.Problem;
    /** Address of the node that refused. */
    readonly node: string;
    /** Id of the log, and the position as of which the node refused; "" and 0 = it does not say. */
    readonly log: string;
    readonly position: number;
    constructor(document: api.Problem, { node, log, position }?: Partial<Source>);
}
/** An append was refused because of events in the log. Read again, and decide again. */
export declare class Conflict extends Problem {
}
/** A condition does not hold. */
export declare class ConditionFailed extends Conflict {
}
/** A guard of a projection refuses the events. */
export declare class GuardFailed extends Conflict {
}
/** Another append has used the id in the same stream. */
export declare class IdReused extends Conflict {
}
/** The stream, event, row or other thing does not exist. */
export declare class NotFound extends Problem {
}
/**
 * Events of a stream were deleted that the program goes on from. What it has made of them is out of
 * date: begin anew, and read the stream without `from`.
 */
export declare class Deleted extends Problem {
}
/** The request is wrong, as `message` says. */
export declare class InvalidRequest extends Problem {
}
/** An event is wrong, as `message` says. */
export declare class InvalidEvent extends Problem {
}
/** The request or its result is too large. */
export declare class TooLarge extends Problem {
}
/** The cluster asks for a token, or does not know this one. */
export declare class Unauthenticated extends Problem {
}
/** The token lacks a right: `document.right`. */
export declare class Forbidden extends Problem {
}
/**
 * A position or version is from a log that the cluster no longer has, after a restore or a
 * recovery.
 */
export declare class LogChanged extends Problem {
}
/** A position is beyond the end of the log. */
export declare class BeyondEnd extends Problem {
}
/** The program can't read an event of a later schema. Start its newer version. */
export declare class SchemaUnknown extends Problem {
}
/** Data does not fit the schema of its type. */
export declare class SchemaViolation extends Problem {
}
/** A projection can't take up the events. */
export declare class FoldFailed extends Problem {
}
/** A definition of a projection, schema or group is wrong. */
export declare class BadDefinition extends Problem {
}
/** The projection is being built. */
export declare class ProjectionBuilding extends Problem {
}
/** Another worker has the event now. */
export declare class LeaseLost extends Problem {
}
/** The event or timer is settled already. */
export declare class AlreadySettled extends Problem {
}
/** Too few nodes have free disk space. Nothing was written. */
export declare class DiskFull extends Problem {
}
/** Returns the error for a problem document, or undefined if the document is not a node's. */
export declare function problemOf(document: unknown, source?: Partial<Source>): Problem | undefined;
