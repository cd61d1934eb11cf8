import type * as api from "./api.js";
/** The base class of the client's errors. `code` identifies the cause. */
export declare class CairnError extends Error {
    readonly code: string;
    constructor(code: string, message: string, options?: ErrorOptions);
}
/** No node could serve the call. Nothing was written. */
export declare class Unavailable extends CairnError {
    constructor(message: string, options?: ErrorOptions);
}
/** The write may or may not have committed. An append is safe to retry with the event IDs in `ids`. */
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
/** The node, log and position from which a response came. */
export interface Source {
    node: string;
    log: string;
    position: number;
}
/** A node rejected the request. Subclasses, such as {@link ConditionFailed}, identify the reason. */
export declare class Problem extends CairnError {
    /** The problem document (RFC 9457). Its members depend on the code. */
    readonly document: api.Problem;
    /** The address of the node. */
    readonly node: string;
    /** The log ID and the position at which the request was rejected, or "" and 0 if the node reported none. */
    readonly log: string;
    readonly position: number;
    constructor(document: api.Problem, { node, log, position }?: Partial<Source>);
}
/** An append conflicts with events in the log. Read and decide again. */
export declare class Conflict extends Problem {
}
/** An append condition, such as the expected version, does not hold. */
export declare class ConditionFailed extends Conflict {
}
/** The events violate an invariant (guard) of a projection. */
export declare class GuardFailed extends Conflict {
}
/** A different append has used the event ID in the same stream. */
export declare class IdReused extends Conflict {
}
/** The stream, event, row or other resource does not exist. */
export declare class NotFound extends Problem {
}
/**
 * A read tried to continue from events that have been deleted. Discard the state derived from them, and read the stream
 * without `from`.
 */
export declare class Deleted extends Problem {
}
/** The request is invalid. `message` has the details. */
export declare class InvalidRequest extends Problem {
}
/** An event is invalid. `message` has the details. */
export declare class InvalidEvent extends Problem {
}
/** The request or its result is too large. */
export declare class TooLarge extends Problem {
}
/** The token is missing or invalid. */
export declare class Unauthenticated extends Problem {
}
/** The token lacks the permission in `document.right`. */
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
/** A schema version is unknown, or an event cannot be converted to the pinned one. Upgrade the application. */
export declare class SchemaUnknown extends Problem {
}
/** The data does not match the schema of its event type. */
export declare class SchemaViolation extends Problem {
}
/** A projection cannot apply the events. */
export declare class FoldFailed extends Problem {
}
/** The definition of a projection, schema or consumer group is invalid. */
export declare class BadDefinition extends Problem {
}
/** The projection is being built. */
export declare class ProjectionBuilding extends Problem {
}
/** The worker has lost its lease, and another worker may have the event. */
export declare class LeaseLost extends Problem {
}
/** The delivery was already acknowledged, or the timer has finished. */
export declare class AlreadySettled extends Problem {
}
/** Too few nodes have free disk space. Nothing was written. */
export declare class DiskFull extends Problem {
}
/** Returns the error for a problem document, or undefined if the value is not one of Cairn's. */
export declare function problemOf(document: unknown, source?: Partial<Source>): Problem | undefined;
