// Test helpers: import { given, startCairn } from "cairn-events/testing".
export { erased, type Given, given, type Scenario, type TestedDecider } from "./scenario.js";
export { startCairn, type TestCairn } from "./testnode.js";
