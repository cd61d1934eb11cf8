// Test helpers: import { given, startCairn } from "cairn-events/testing".
export { erased, given } from "./scenario.js";
export { startCairn } from "./testnode.js";
