// Runs a round of balancer_test.go for each line of input, which has the number of callers.
import { createInterface } from "node:readline";
import { Cairn } from "../typescript/dist/index.js";

const cairn = new Cairn({ fixed: true });
async function call() {
  await cairn.append("a-1", { type: "Added" });
  await cairn.read("a-1", { limit: 1 }).toArray();
}
for await (const line of createInterface({ input: process.stdin })) {
  await Promise.all(Array.from({ length: Number(line) }, call));
  console.log("done");
}
