export type { DecisionModel as TestedDecider } from "./decider.js";
export { ProcessTest } from "./processtest.js";
export { erased, type Given, given, type Scenario } from "./scenario.js";
export { startCairn, type TestCairn } from "./testnode.js";
