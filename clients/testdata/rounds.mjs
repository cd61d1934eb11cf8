// Runs one round of balancer_test.go for each input line, which gives the number of concurrent callers.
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
