import assert from "node:assert/strict";
import { test } from "node:test";
import { axe, begin } from "./node.js";

const ui = await begin();
await ui.ask("/v1/projections/account", { match: { category: "account" } }, "PUT");
await ui.ask("/v1/groups/mailer", { match: {}, start: "beginning" }, "PUT");
const long = `account-${"a-name-without-any-space".repeat(9)}`;
const position = await ui.append(long, long.slice(0, 100), {
  amount: 30,
  [long]: long,
  deep: { er: { list: [1, { two: 2 }] } },
});
const { deliveries } = await ui.ask("/v1/groups/mailer/lease", { worker: "w1", wait: "5s" });
const results = [{ position, fence: deliveries[0].fence, result: "park", reason: long }];
await ui.ask("/v1/groups/mailer/settle", { worker: "w1", results });
await ui.ask("/v1/append", { events: [{ stream: long, type: "TimedOut" }], in: "1h" });

const said = Array.from({ length: 40 }, (_, i) => ({ who: i % 2 ? "assistant" : "user", text: `Line ${i} of a talk` }));
await ui.append("talk-1", "ItemsAdded", {}, { meta: { said } });

const tags = ["trip:1"];
await ui.append("trip-1", "trip.Begun", { after: position }, { tags });
await ui.append("trip-1", "trip.Failed", { step: long.slice(0, 100), failure: long }, { tags });
await ui.append("trip-1", "trip.Waiting", { id: "a", for: ["Paid"] }, { tags });

const decided = await ui.append("trip-2", "Chosen", {}, { meta: { decided_on: { streams: [long, "trip-1"] } } });

const views = [
  `#/log?event=${decided}`,
  "#/stream/trip-1",
  "#/append",
  `#/projection/account?time=${new Date().toISOString()}`,
  "#/log",
  `#/log?event=${position}`,
  "#/log?category=account",
  "#/events?category=account",
  "#/state",
  `#/stream/${long}`,
  "#/stream/talk-1",
  `#/row/account/${long}`,
  "#/projection/account",
  "#/projection/account?tab=definition",
  "#/find?text=two",
  "#/projection",
  "#/work",
  "#/work/mailer",
  `#/work?event=${position}`,
  "#/cluster",
  "#/actions",
];

test("the tab key leads from an event in the log to what is said about it, and back", async () => {
  await ui.append("order-1", "OrderPlaced", {});
  const page = await ui.open("#/log");
  const event = page.getByRole("list", { name: "Events, newest first" }).getByRole("link", { name: "OrderPlaced" });
  await event.press("Enter");
  await page.getByRole("complementary").getByRole("link", { name: "order-1" }).waitFor();
  await event.press("Tab");
  await page.getByRole("complementary").locator("a:focus", { hasText: "order-1" }).waitFor();
  await page.keyboard.press("Shift+Tab");
  await page.getByRole("list").locator("a:focus", { hasText: "OrderPlaced" }).waitFor();
});

for (const view of views) {
  test(`${view.slice(0, 30)} fits from 360 to 3,000 pixels, and can be used by all`, async () => {
    const page = await ui.open(view);
    await page.locator("main :is(h1, h2, li, td)").first().waitFor();
    await page.waitForLoadState("networkidle").catch(() => {}); // the live log never rests
    for (const width of [360, 768, 1000, 1600, 3000]) {
      await page.setViewportSize({ width, height: 900 });
      const faults = await page.evaluate(() => {
        const wide = [...document.querySelectorAll(":root, main, section, aside")]
          .filter((place) => place.scrollWidth > place.clientWidth)
          .map((place) => `${place.tagName} is too narrow for what is in it`);
        const broken = [...document.querySelectorAll("main button")]
          .filter((button) => /^\S+$/.test(button.textContent ?? "") && button.clientHeight > 40)
          .map((button) => `${button.textContent} is broken into two lines`);
        return [...wide, ...broken];
      });
      assert.deepEqual(faults, [], `${width} pixels`);
    }
    for (const colorScheme of /** @type {const} */ (["light", "dark"])) {
      await page.emulateMedia({ colorScheme });
      await page.evaluate(axe);
      const faults = await page.evaluate(async () => {
        const { violations } = await /** @type {any} */ (globalThis).axe.run(document, { resultTypes: ["violations"] });
        return violations.map(
          (/** @type {any} */ v) =>
            `${v.id}: ${v.nodes.map((/** @type {any} */ n) => `${n.html} ${n.failureSummary}`).join("\n")}`,
        );
      });
      assert.deepEqual(faults, [], colorScheme);
    }
  });
}
