// Test helpers: import { given, ProcessTest, startCairn } from "cairn-events/testing".
export { ProcessTest } from "./processtest.js";
export { erased, given } from "./scenario.js";
export { startCairn } from "./testnode.js";
