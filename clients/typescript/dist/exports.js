// The public API that all runtimes share.
export { aggregate } from "./aggregate.js";
export * from "./errors.js";
export { reactionId } from "./ids.js";
export { Failure } from "./processfailure.js";
export { ProcessTest } from "./processtest.js";
export { Park, RetryIn } from "./settling.js";
