// What programs may import, wherever they run.
export type {
  Appended,
  Cluster,
  Condition,
  Deletion,
  ExpiryRule,
  Group,
  GroupDefinition,
  ProcessAnswer,
  Query,
  QueryItem,
  Row,
  RowState,
  StreamState,
  Timer,
  TimerSet,
} from "./api.js";
export type { AppendOptions, Options, StateOptions } from "./cairn.js";
export type { CheckpointStore } from "./checkpoint.js";
export type { Decider, Decision } from "./decide.js";
export * from "./errors.js";
export type { AnyEvent, Erasable, Filter, NewEvent, OfRow, ReadOptions, Recorded } from "./events.js";
export type { FollowOptions } from "./follow.js";
export type { Place } from "./history.js";
export { reactionId } from "./ids.js";
export type { Json } from "./json.js";
export type { Process, ProcessOptions, Step } from "./process.js";
export type { StepVerdict } from "./processcommands.js";
export { Failure } from "./processfailure.js";
export { ProcessTest } from "./processtest.js";
export type { DeletedRows, Found, FoundInStream, FoundRows } from "./reading.js";
export { type Delivery, Park, RetryIn } from "./settling.js";
export type { Handler, WorkOptions } from "./work.js";
