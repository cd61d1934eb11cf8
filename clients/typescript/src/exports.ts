// The public API that all runtimes share.

export { type Aggregate, type AggregateOptions, aggregate } from "./aggregate.js";
export type {
  Appended,
  Cluster,
  Condition,
  Defined,
  Definition,
  DelayedEvent,
  Deletion,
  DeletionPlan,
  Erasure,
  ErasurePlan,
  ErasureRequest,
  ExpiryRule,
  Group,
  GroupDefinition,
  ParkedEvent,
  PrefixDeletion,
  ProcessAnswer,
  Projection,
  Query,
  QueryItem,
  Registered,
  Registration,
  Row,
  RowState,
  SchemaTrial,
  StreamState,
  Timer,
  TimerSet,
} from "./api.js";
export type { StateFactory } from "./begin.js";
export type { AppendOptions, Options, TimerOptions } from "./cairn.js";
export type { CheckpointStore } from "./checkpoint.js";
export type {
  AggregateDecider,
  Decider,
  Decision,
  DecisionModel,
  Loaded,
  LoadOptions,
  Missed,
  RowDecider,
  RowKey,
} from "./decider.js";
export type { CallOptions } from "./endpoints.js";
export * from "./errors.js";
export type { AnyEvent, Erasable, Filter, NewEvent, OfRow, ReadOptions, Recorded } from "./events.js";
export type { FollowOptions } from "./follow.js";
export type { FollowPageOptions } from "./followpage.js";
export type { FollowRowsOptions, RowBatch } from "./followrows.js";
export type { Place } from "./history.js";
export { reactionId } from "./ids.js";
export type { Json } from "./json.js";
export type { CountOptions, ListOptions, LookupOptions } from "./lookups.js";
export type { NewTimer, TimerChange, Unless } from "./newtimer.js";
export type { ProcessOptions } from "./process.js";
export type { Process, Step } from "./processapi.js";
export type { RerunOptions, StepVerdict } from "./processcommands.js";
export { Failure } from "./processfailure.js";
export type { ProcessStatus } from "./processstatus.js";
export { ProcessTest } from "./processtest.js";
export type { DefineOptions, DefineProjectionOptions, RegisterSchemaOptions, TryOptions } from "./projections.js";
export type { RequestOptions } from "./rawcall.js";
export type { DeletedRows, FailedRows, Found, FoundInStream, FoundRows } from "./reading.js";
export type {
  DeleteOptions,
  DeleteStreamsOptions,
  EraseOptions,
  PlanErasureOptions,
  TruncateOptions,
} from "./removals.js";
export type { RowOf, RowsOptions, RowsPage, RowsPageOptions, StateOptions } from "./rows.js";
export { type Delivery, Park, RetryIn } from "./settling.js";
export type { Handler, WorkOptions } from "./work.js";
