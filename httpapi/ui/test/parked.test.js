// The page of a workflow that is parked at a step.
import assert from "node:assert/strict";
import { test } from "node:test";
import { begin } from "./node.js";

const ui = await begin();

test("the explanation and the buttons of a parked step agree", async () => {
  await ui.ask("/v1/processes/claim", { key: "task", begins: "Claimed" }, "PUT");
  const step = { type: "Revoked", n: 0 };
  const cases = [
    { did: { unstorable: "too large" }, text: "too large. Fix the cause and retry, which runs", buttons: ["Retry"] },
    {
      did: { once: true, unstorable: "too large" },
      text: "too large. The step cannot be repeated",
      buttons: ["Step ran"],
    },
    {
      did: { undoes: true, failure: "no van" },
      text: "no van. Fix the cause and retry, or compensate",
      buttons: ["Step ran", "Retry"],
    },
    {
      did: { once: true, error: "no reply" },
      text: "no reply. Find out whether the step ran",
      buttons: ["Step did not run", "Step ran"],
    },
  ];
  for (const [n, { did, text, buttons }] of cases.entries()) {
    const position = await ui.append(`task-${n}`, "Claimed", {}, { tags: [`task:${n}`] });
    const [{ fence }] = (await ui.ask("/v1/groups/claim/lease", { wait: "20s" })).deliveries;
    const report = (/** @type {object} */ what) =>
      ui.ask("/v1/processes/claim/report", { begins: "Claimed", worker: "w", position, fence, attempt: 1, ...what });
    const { last } = await report({ starts: { ...step, once: did.once } });
    const { leave } = await report({ last, did: { ...step, ...did } });
    await ui.ask("/v1/groups/claim/settle", { results: [{ position, fence, result: "park", reason: leave.reason }] });
    const page = await ui.open(`#/stream/claim-${n}`);
    await page.getByText(text).first().waitFor();
    await page.getByRole("button", { name: "Terminate" }).waitFor();
    assert.equal(await page.getByText("and type cairn").count(), 0, "instructions for the CLI");
    for (const name of ["Step did not run", "Run anyway", "Step ran", "Retry"]) {
      const shown = await page.getByRole("button", { name: `${name} claim-${n}` }).count();
      assert.equal(shown, Number(buttons.includes(name)), `${name}, after ${text}`);
    }
    await page.close();
  }
});
