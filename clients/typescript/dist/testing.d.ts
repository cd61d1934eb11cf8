export { erased, type Given, given, type Scenario, type TestedDecider } from "./scenario.js";
export { startCairn, type TestCairn } from "./testnode.js";
