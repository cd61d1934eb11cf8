// What somebody wants to know on an ordinary day, with a limit on clicks.

import assert from "node:assert/strict";
import { test } from "node:test";
import { begin } from "./node.js";

const ui = await begin();
await ui.append("order-7", "OrderPlaced", { total: 30, to: "Oslo" });
const paid = await ui.append("order-7", "OrderPaid", { amount: 30 });
await ui.append("order-7", "OrderMoved", { to: "Bergen" });

test("what is this order now, and what was it then?", async () => {
  const page = await ui.open("#/stream/order-7");
  await page.getByRole("row", { name: "to Oslo → Bergen this event" }).waitFor();
  await ui.needs(page, 0);
  const history = page.getByRole("table", { name: "History" });
  await history
    .getByRole("row", { name: /OrderPlaced/ })
    .getByRole("link", { name: "Compare with now" })
    .click();
  await page.getByRole("row", { name: /^to Oslo → Bergen OrderMoved/ }).waitFor();
  await page.getByRole("row", { name: /^amount 30 OrderPaid/ }).waitFor();
  await ui.needs(page, 1);
});

test("has anybody dealt with this event?", async () => {
  await ui.ask("/v1/groups/mailer", { match: { types: ["OrderPaid"] }, start: "beginning" }, "PUT");
  await ui.ask("/v1/groups/billing", { match: { types: ["OrderPaid"] }, start: "beginning" }, "PUT");
  const { deliveries } = await ui.ask("/v1/groups/mailer/lease", { worker: "host/11311", wait: "5s" });
  const results = [{ position: paid, fence: deliveries[0].fence, result: "done" }];
  await ui.ask("/v1/groups/mailer/settle", { worker: "host/11311", results });
  const page = await ui.open();
  await page.getByRole("list", { name: "Events, newest first" }).getByRole("link", { name: "OrderPaid" }).click();
  const side = page.getByRole("complementary");
  await side.getByText("billing: waiting").waitFor();
  assert.match(await side.innerText(), /mailer: done [\d:]+ UTC by host\/11311/);
  await ui.needs(page, 1);
});

test("is the cluster well, and who is behind?", async () => {
  const page = await ui.open();
  await page.getByRole("link", { name: "1 node, the next failure stops appends" }).click();
  await page.getByText("Applied").waitFor();
  await ui.needs(page, 1);
});

test("follow the events of one type, from one of them", async () => {
  const page = await ui.open(`#/log?event=${paid}`);
  await page.getByRole("link", { name: "All events of this type" }).click();
  await page.waitForURL(/type=OrderPaid/);
  await ui.needs(page, 1);
});

test("where does this event come from, and what came of it, also across correlations?", async () => {
  const { id } = await ui.ask(`/v1/events/${paid}`);
  const invoice = { causation_id: id, correlation_id: "invoices" };
  const position = await ui.append("invoice-1", "InvoiceSent", {}, invoice);
  const page = await ui.open(`#/log?event=${position}`);
  const side = page.getByRole("complementary");
  await side.getByRole("link", { name: "OrderPaid" }).click();
  await side.getByRole("heading", { name: "OrderPaid" }).waitFor();
  await side.getByRole("link", { name: "InvoiceSent" }).waitFor();
  await ui.needs(page, 1);
});
