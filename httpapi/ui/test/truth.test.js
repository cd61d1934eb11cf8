// Whatever the page shows as empty, whole or well is so.

import assert from "node:assert/strict";
import { test } from "node:test";
import { begin } from "./node.js";

const ui = await begin();

test("what somebody looks at in a definition is all of it, and one click replaces nothing unseen", async () => {
  const definition = {
    match: { category: "order" },
    parts: { OrderPacked: "event.data.lines" },
    key: "event.stream",
    init: { limit: 0 },
    when: { OrderPlaced: "event.data" },
    ends: { OrderPaid: true },
  };
  const text = JSON.stringify(definition).replace('"limit":0', '"limit":12345678901234567890');
  const put = { method: "PUT", headers: { "content-type": "application/json" }, body: text };
  assert.equal((await fetch(`${ui.node}/v1/projections/open-orders`, put)).status, 202);
  const stored = async () => (await fetch(`${ui.node}/v1/projections/open-orders`)).text();
  const before = /"definition":.*/.exec(await stored())?.[0];
  const page = await ui.open("#/projection/open-orders?tab=definition");
  const field = page.getByRole("textbox", { name: "Definition" });
  await page.getByText("This is the stored definition.").waitFor();
  const replace = page.getByRole("button", { name: "Replace the definition" });
  assert.equal(await replace.count(), 0, "there is nothing to replace yet");
  const shown = await field.inputValue();
  for (const part of ["ends:", "parts:", "12345678901234567890"]) assert(shown.includes(part), part);
  await field.fill(shown.replace("OrderPlaced: event.data", "OrderPlaced: \"{'n': 1}\""));
  await page.getByLabel("Differences").getByText("\"{'n': 1}\"").last().waitFor();
  await ui.ask("/v1/projections/open-orders", { ...definition, init: { limit: 7 } }, "PUT");
  await replace.click();
  await page.getByText("The definition has changed on the server.").waitFor();
  assert.match(await stored(), /"limit":7/);
  await field.fill(shown);
  await replace.click();
  await replace.waitFor({ state: "hidden" });
  assert.equal(/"definition":.*/.exec(await stored())?.[0], before);
});

test("a definition that would lose deleted events needs a confirmation", async () => {
  const definition = { match: { category: "till" }, key: "'all'", init: { sum: 0 } };
  const when = { Sold: "{'sum': state.sum + event.data.amount}" };
  await ui.ask("/v1/projections/takings", { ...definition, when }, "PUT");
  await ui.append("till-1", "Sold", { amount: 5, net: 4 });
  await ui.ask("/v1/projections/takings/rows/all");
  assert((await fetch(`${ui.node}/v1/streams/till-1`, { method: "DELETE" })).ok);
  const stored = async () => JSON.stringify(await ui.ask("/v1/projections/takings"));
  const page = await ui.open("#/projection/takings?tab=definition");
  await page.getByText("This is the stored definition.").waitFor();
  const field = page.getByRole("textbox", { name: "Definition" });
  await field.fill((await field.inputValue()).replace("data.amount", "data.net"));
  await page.getByRole("button", { name: "Replace the definition" }).click();
  await page.getByRole("button", { name: "Replace without deleted events" }).click();
  assert.doesNotMatch(await stored(), /data\.net/);
  await page.getByRole("button", { name: "Yes, drop them permanently" }).click();
  await page.getByText("This is the stored definition.").waitFor();
  assert.match(await stored(), /data\.net/);
});

test("a deletion refreshes the preview of a definition, and keeps the edits", async () => {
  await ui.append("draft-1", "Saved", {});
  const page = await ui.open("#/projection");
  await page.getByText("Nothing is stored.").waitFor();
  const field = page.getByRole("textbox", { name: "Definition" });
  const edited = "name: drafts\nmatch: {category: draft}";
  await page.locator(".health").waitFor(); // the page knows the removals so far
  await field.fill(edited);
  await page.getByText("Dry run on 1 event.").waitFor();
  assert((await fetch(`${ui.node}/v1/streams/draft-1`, { method: "DELETE" })).ok);
  await page.getByText("Dry run on 0 events.").waitFor();
  assert.equal(await field.inputValue(), edited);
});

test("a new projection never takes the place of one with its name", async () => {
  await ui.ask("/v1/projections/kept", { match: { category: "kept" } }, "PUT");
  const page = await ui.open("#/projection");
  await page.getByText("Nothing is stored.").waitFor();
  await page.getByRole("textbox", { name: "Definition" }).fill("name: kept\nmatch: {category: other}");
  await page.getByRole("button", { name: "Create" }).click();
  await page.getByText("A projection with this name already exists.").waitFor();
  assert.deepEqual((await ui.ask("/v1/projections/kept")).definition.match, { category: "kept" });
});

test("a filter may have several types and tags", async () => {
  await ui.append("order-1", "OrderPlaced", { n: 1 }, { tags: ["customer:1", "order:1"] });
  await ui.append("order-1", "OrderPaid", { n: 2 }, { tags: ["customer:1"] });
  const page = await ui.open("#/log?type=OrderPlaced&type=OrderPaid");
  const events = page.getByRole("list", { name: "Events, newest first" }).getByRole("link");
  await events.nth(1).waitFor();
  const filter = page.getByRole("combobox", { name: "Filter" });
  await filter.fill("tag:customer:1 tag:order:1");
  await filter.press("Enter");
  await events.nth(1).waitFor({ state: "detached" });
  assert.match((await events.first().textContent()) ?? "", /OrderPlaced/); // a row has no innerText until it is painted
  assert.equal(await events.count(), 1);
});

test("a group whose events nobody takes needs attention", async () => {
  const page = await ui.browser.newPage();
  await ui.ask("/v1/groups/mailer", { match: { category: "order" }, start: "beginning" }, "PUT");
  await page.route("**/v1/attention?**", async (route) => {
    const entries = [{ kind: "no-worker", group: "mailer", events: 2 }]; // the node says so after a minute
    await route.fulfill({ json: { entries } });
  });
  await page.goto(`${ui.node}/ui/#/work`);
  await page.getByText("mailer has no worker").waitFor();
  await page.getByText("cairn work mailer -- PROGRAM").waitFor();
  assert.equal(await page.getByText("Nothing.", { exact: true }).count(), 0);
});

test("a stopped row is the first that one sees", async () => {
  const when = { Added: "{'n': state.n + event.data.n}" };
  await ui.ask("/v1/projections/carts", { match: { category: "cart" }, init: { n: 0 }, when }, "PUT");
  const events = Array.from({ length: 150 }, (_, i) => ({ stream: `cart-${i}`, type: "Added", data: { n: 1 } }));
  await ui.ask("/v1/append", { events });
  await ui.append("cart-99", "Added", { n: "two" });
  const page = await ui.open("#/work");
  await page.getByRole("link", { name: /^carts/ }).click();
  await page.getByRole("link", { name: "cart-99" }).first().waitFor();
  await page.getByText(/ at event /).waitFor();
  await page.getByText("this table may be outdated or incomplete").waitFor();
});

test("a row made from several streams says which, and one that has ended keeps its history", async () => {
  const packed = { key: "event.data.sku", when: { Packed: "event.data" }, ends: { Sold: true } };
  await ui.ask("/v1/projections/stock", { match: { types: ["Packed", "Sold"] }, ...packed }, "PUT");
  await ui.append("parcel-1", "Packed", { sku: "a", shelf: 1 });
  await ui.append("parcel-2", "Packed", { sku: "a", shelf: 2 });
  const page = await ui.open("#/row/stock/a");
  await page.getByText("Now: Packed of parcel-2").waitFor();
  await ui.append("parcel-3", "Sold", { sku: "a" });
  await page.getByText("This event deleted the row.").waitFor();
  await page
    .getByRole("row", { name: /parcel-1/ })
    .getByRole("link", { name: "Packed" })
    .click();
  await page.getByText("As of: Packed of parcel-1").waitFor();
  assert.equal(await page.getByRole("table", { name: "Values" }).getByRole("row", { name: /shelf/ }).count(), 1);
});

test("nobody sees any more what was deleted or erased meanwhile", async () => {
  const kept = await ui.append("note-1", "Written", { text: "first" });
  const secret = await ui.append("note-1", "Written", { text: "a secret" });
  const page = await ui.open("#/log?stream_prefix=note-");
  const list = page.getByRole("list", { name: "Events, newest first" });
  await list.getByText("a secret").waitFor();
  await ui.ask("/v1/erasures", { positions: [secret], reason: "a customer asked for it", by: "support" });
  await list.getByText("a secret").waitFor({ state: "detached" });
  await list.getByRole("link").first().click();
  await page.getByText("a customer asked for it").waitFor();
  await page.getByText("None: projections were rebuilt without the erased data.").waitFor();
  await ui.ask("/v1/streams/note-1?before=2", undefined, "DELETE");
  await list.getByText("first").waitFor({ state: "detached" });
  const event = await ui.open(`#/log?event=${kept}`);
  await event.getByText("This event was deleted.").waitFor();
  const stream = await ui.open("#/stream/note-1");
  await stream.getByText("Version 1 was deleted.").waitFor();
});

test("a click on a bar leaves the bars where they are", async () => {
  const page = await ui.open("#/log");
  const shown = page.getByLabel("Time shown");
  await page.getByText(/^now: /).waitFor();
  await shown.selectOption("Hour");
  const bars = page.getByRole("slider", { name: "Go to a time" });
  await bars.focus();
  await bars.press("ArrowLeft");
  await page.waitForURL(/to_time=/);
  await page.getByRole("button", { name: "Live", pressed: false }).waitFor();
  assert.equal(await shown.evaluate((/** @type {HTMLSelectElement} */ e) => e.selectedOptions[0]?.text), "Hour");
});

test("when the node doesn't answer, nothing looks well, and what was chosen comes when it is back", async () => {
  const first = await ui.append("order-7", "OrderPlaced", { total: 30 });
  await ui.append("order-7", "OrderPaid", { total: 31 });
  const page = await ui.open("#/log?stream_prefix=order-7");
  const list = page.getByRole("list", { name: "Events, newest first" });
  await list.getByRole("link").nth(1).waitFor();
  await page.getByText("1 node,").waitFor();
  await page.route("**/v1/**", (route) => route.abort());
  await page
    .getByRole("alert")
    .getByText(/has not responded since/)
    .waitFor();
  await page.getByRole("link", { name: "No response" }).waitFor();
  await page.getByRole("button", { name: "Live", pressed: false }).waitFor();
  await list.getByRole("link").nth(1).click();
  await page.waitForURL(new RegExp(`event=${first}`));
  await page.unroute("**/v1/**");
  await page.getByText('"total": 30').waitFor();
  await page.getByRole("button", { name: "Live", pressed: true }).waitFor();
  await page.getByRole("alert").waitFor({ state: "hidden" });
  await page.getByRole("link", { name: "Cluster", exact: true }).click();
  await page.getByRole("heading", { name: "1 node," }).waitFor();
  await page.route("**/v1/**", (route) => route.abort());
  await page.getByRole("heading", { name: /is not responding/ }).waitFor();
});

test("the store's own streams can be looked at, and a first event needs no failed request", async () => {
  const page = await ui.browser.newPage();
  /** @type {string[]} */
  const failed = [];
  page.on("response", (response) => response.status() >= 400 && failed.push(response.url()));
  await page.goto(`${ui.node}/ui/#/stream/$log`);
  await page.getByText("Now version").waitFor();
  await page.getByRole("slider", { name: "Event" }).press("Home");
  await page.getByRole("row").first().waitFor();
  assert.deepEqual(failed, []);
});

test("what a node warns of is shown with its projection and its group", async () => {
  await ui.ask("/v1/projections/warned", { match: { category: "warned" } }, "PUT");
  await ui.ask("/v1/groups/warned", { match: { category: "warned" } }, "PUT");
  const page = await ui.browser.newPage();
  const warnings = ["It can never match."];
  const status = await ui.ask("/v1/projections/warned");
  const group = await ui.ask("/v1/groups/warned");
  await page.route("**/v1/projections/warned?*", (route) => route.fulfill({ json: { ...status, warnings } }));
  await page.route("**/v1/groups?*", (route) => route.fulfill({ json: { groups: [{ ...group, warnings }] } }));
  await page.goto(`${ui.node}/ui/#/projection/warned`);
  await page.getByText("It can never match.").waitFor();
  await page.goto(`${ui.node}/ui/#/work/warned`);
  await page.getByRole("complementary").getByText("It can never match.").waitFor();
});

test("a pattern that matches nothing is pointed out", async () => {
  const page = await ui.open("#/log?tag=acme*");
  await page.getByText('the tag "acme*" is not a pattern').waitFor();
});
