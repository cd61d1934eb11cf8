// Appends and reads with the TypeScript client's default settings, and prints the time after each success.
import assert from "node:assert";
import { setTimeout } from "node:timers/promises";
import { Cairn } from "../../clients/typescript/dist/index.js";

const cairn = new Cairn(process.argv[2]);
try {
  for (let i = 0; i < 3000; i++) {
    await cairn.append(`typescript-${i}`, { type: "Probed", data: { text: "x".repeat(20_000) } });
    const events = [];
    for await (const event of cairn.read(`typescript-${i}`)) events.push(event);
    assert.equal(events.length, 1);
    console.log(Date.now() / 1000);
    await setTimeout(500);
  }
} catch (error) {
  console.log("failed");
  throw error;
}
