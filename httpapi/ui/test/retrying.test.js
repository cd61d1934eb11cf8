// Work that keeps failing, but is not parked yet.
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { axe, begin } from "./node.js";

const ui = await begin();
const reason = "Charged: the payment provider returned 503";

await ui.ask("/v1/processes/collect", { key: "loan", begins: "FineIssued" }, "PUT");
await ui.ask("/v1/groups/mailer", { match: { types: ["FineIssued"] } }, "PUT");
await ui.append("loan-7", "FineIssued", { amount: 3 }, { tags: ["loan:7"] });
for (let n = 1; n <= 8; n++)
  await ui.ask("/v1/append", { in: `${n}h`, events: [{ stream: `loan-${n}`, type: "LoanOverdue" }] });

/** Has a worker fail the workflow's first step. @param {{ in?: string }} [delay] */
async function fail(delay) {
  const { deliveries } = await ui.ask("/v1/groups/collect/lease", { worker: "w1", wait: "50s" });
  const [{ event, fence }] = deliveries;
  const results = [{ position: event.position, fence, result: "retry", reason, ...delay }];
  await ui.ask("/v1/groups/collect/settle", { worker: "w1", results });
}

/**
 * Checks the page's accessibility, and saves it at two widths if SCREENSHOTS names a folder.
 * @param {import("playwright-core").Page} page @param {string} name
 */
async function inspect(page, name) {
  await page.evaluate(axe);
  const { violations } = await page.evaluate(() => /** @type {any} */ (globalThis).axe.run());
  assert.deepEqual(violations, [], `the accessibility faults of ${name}`);
  const folder = process.env["SCREENSHOTS"];
  if (!folder) return;
  for (const width of [360, 1600]) {
    await page.emulateMedia({ colorScheme: width === 360 ? "dark" : "light" });
    await page.setViewportSize({ width, height: width === 360 ? 1200 : 900 });
    await page.screenshot({ path: join(folder, `${name}-${width}.png`) });
  }
}

await fail({ in: "1h" });
const failingSince = Date.now();

test("a workflow whose first step fails is listed at once, with its error", async () => {
  const page = await ui.open("#/work");
  await page.getByRole("row", { name: /^collect workflows 1 unfinished: 0 waiting, 1 retrying/ }).waitFor();
  await page.getByRole("link", { name: "collect", exact: true }).click();
  await page.getByText("Nothing yet: 1 event awaits a retry.").waitFor();
  await page
    .getByRole("row", { name: /^collect-7 retrying/ })
    .getByText(reason)
    .waitFor();
  await inspect(page, "retrying-group");
  assert.match(await ui.cairn("workflow", "list", "collect", "-o", "text"), new RegExp(`loan:7 .*${reason}`));

  await page.getByRole("link", { name: "collect-7" }).click();
  await page.locator(".card").getByText(reason).waitFor();
  await inspect(page, "retrying-workflow");
  await page.getByRole("button", { name: "Retry collect-7" }).click();
  await page.getByText(/^collect-7 .*\.$/).waitFor({ state: "attached" });
});

test("timers do not crowd the page", async () => {
  const page = await ui.open("#/work");
  const timers = page.getByRole("row", { name: /LoanOverdue/ });
  await timers.first().waitFor();
  assert.equal(await timers.count(), 5);
  await page.getByRole("button", { name: "Show more timers" }).click();
  await timers.nth(7).waitFor();
});

test("a workflow that no worker has started is not reported as finished", async () => {
  await ui.ask("/v1/processes/remind", { key: "loan", begins: "ReminderDue" }, "PUT");
  await ui.append("loan-9", "ReminderDue", {}, { tags: ["loan:9"] });
  const page = await ui.open("#/work");
  const note = await page
    .getByRole("row", { name: /^remind workflows/ })
    .locator(".note")
    .innerText();
  await ui.ask("/v1/groups/remind", undefined, "DELETE");
  assert.equal(note, "Events await processing", "the note beside a workflow with a waiting start event");
});

test("after a minute of failures, it needs attention, apart from the group that lacks a worker", async () => {
  while (Date.now() < failingSince + 60_000) await fail({ in: "5s" });
  await fail({ in: "1h" });

  const page = await ui.open("#/work");
  const entries = page.getByRole("list", { name: "Needs attention" }).getByRole("listitem");
  await entries.filter({ hasText: "collect: 1 workflow keeps failing" }).getByText(reason).waitFor();
  await entries.filter({ hasText: "mailer has no worker" }).waitFor();
  assert.equal(await entries.count(), 2);
  await inspect(page, "retrying-work");
  const groups = await ui.cairn("group", "list", "-o", "text");
  assert.match(groups, /^collect +active +0 +1 +1 +0 /m);
  assert.match(groups, /^mailer +without a worker +0 +1 +0 +0 /m);
});
