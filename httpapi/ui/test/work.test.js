import assert from "node:assert/strict";
import { test } from "node:test";
import { begin } from "./node.js";

const ui = await begin();

/**
 * Has a worker settle the next events of a group, and returns how many.
 * @param {string} group
 * @param {{ result: string, reason?: string }} how
 * @param {number} [max]
 */
async function settle(group, how, max = 10) {
  const { deliveries } = await ui.ask(`/v1/groups/${group}/lease`, { worker: "w1", max, wait: "5s" });
  const results = deliveries.map((/** @type {any} */ { event, fence }) => ({
    position: event.position,
    fence,
    ...how,
  }));
  await ui.ask(`/v1/groups/${group}/settle`, { worker: "w1", results });
  return results.length;
}

/** Has a worker park them. @param {string} group @param {string} reason @param {number} [max] */
const park = (group, reason, max) => settle(group, { result: "park", reason }, max);

test("a person retries one parked event, drops another, and pauses the group", async () => {
  await ui.ask("/v1/groups/mailer", { match: { category: "order" }, start: "beginning" }, "PUT");
  for (const n of [1, 2]) await ui.append(`order-${n}`, "OrderPaid", { n });
  assert.equal(await park("mailer", "550 no such mailbox"), 2);
  const page = await ui.open("#/work");
  await page.getByRole("link", { name: "mailer: 2 events" }).click();
  await page.getByRole("button", { name: "Retry OrderPaid of order-1" }).click();
  await page.getByRole("button", { name: "Retry OrderPaid of order-1" }).waitFor({ state: "detached" });
  await page.getByRole("button", { name: "Drop OrderPaid of order-2" }).dblclick();
  assert.equal((await ui.ask("/v1/groups/mailer")).parked, 1, "one press drops nothing, nor does a double click");
  await page.getByRole("button", { name: "Drop permanently OrderPaid of order-2" }).click();
  await page.getByText("mailer: nothing.").waitFor();
  assert.equal((await ui.ask("/v1/groups/mailer")).waiting, 1);
  await page.getByRole("button", { name: "Pause" }).click();
  await page.getByRole("button", { name: "Resume mailer" }).waitFor(); // where it needs attention
  assert.equal((await ui.ask("/v1/groups/mailer")).paused, true);
  await page.getByRole("button", { name: "Resume", exact: true }).click();
  await page.getByRole("button", { name: "Resume mailer" }).waitFor({ state: "detached" });
});

test("mail isn't sent: a click leads to the reason, and another one has all of it tried again", async () => {
  await ui.ask("/v1/groups/letters", { match: { category: "letter" }, start: "beginning" }, "PUT");
  for (const n of [1, 2, 3]) await ui.append(`letter-${n}`, "LetterWritten", { n });
  const { deliveries } = await ui.ask("/v1/groups/letters/lease", { worker: "w1", max: 10, wait: "5s" });
  const results = deliveries.map((/** @type {any} */ { event, fence }, /** @type {number} */ i) => ({
    position: event.position,
    fence,
    result: "park",
    reason: i < 2 ? `customer${i}@example.org: certificate has expired` : "connection refused",
  }));
  await ui.ask("/v1/groups/letters/settle", { worker: "w1", results });
  const page = await ui.open();
  await page.getByTitle(/need attention/).click();
  const entry = page.getByRole("listitem").filter({ hasText: "letters: 2 events" });
  await entry.getByText("customer1@example.org: certificate has expired").waitFor();
  await ui.needs(page, 1); // why isn't mail sent?
  await entry.getByRole("button", { name: /^Retry 2/ }).click();
  const going = page.getByRole("listitem").filter({ hasText: "letters: retrying 2 events" });
  await going.getByText("0 of 2 done.").waitFor();
  const again = await ui.ask("/v1/groups/letters/lease", { worker: "w2", max: 10, wait: "5s" });
  const done = again.deliveries.map((/** @type {any} */ { event, fence }) => ({
    position: event.position,
    fence,
    result: "done",
  }));
  await ui.ask("/v1/groups/letters/settle", { worker: "w2", results: done });
  await page.getByRole("main").getByText("All 2 are done.").waitFor();
  await page.getByRole("status").getByText("Retry of letters: All 2 are done.").waitFor();
  await going.waitFor({ state: "detached" });
  const event = await ui.open(`#/log?event=${done[0].position}`);
  await event.getByRole("listitem").filter({ hasText: "letters: done" }).getByText("w2").waitFor();
});

/**
 * A group with an event of each stream, which a worker has in this order.
 * @param {string} name
 * @param {string[]} streams
 */
async function leased(name, ...streams) {
  await ui.ask(`/v1/groups/${name}`, { match: { category: name }, start: "beginning" }, "PUT");
  for (const stream of streams) await ui.append(`${name}-${stream}`, "Sent", {});
  const { deliveries } = await ui.ask(`/v1/groups/${name}/lease`, { worker: "w1", max: 10, wait: "5s" });
  assert.equal(deliveries.length, streams.length);
  return deliveries.map(
    (/** @type {any} */ { event, fence }) =>
      (/** @type {string} */ result) =>
        ui.ask(`/v1/groups/${name}/settle`, {
          worker: "w1",
          results: [{ position: event.position, fence, result, reason: "no route" }],
        }),
  );
}

test("only events that were counted are dropped, and none that was parked since", async () => {
  const [older, first, second, newer] = await leased("parcel", "older", "first", "second", "newer");
  await first("park");
  await second("park");
  const page = await ui.open("#/work");
  await page.getByRole("button", { name: /^Drop parcel/ }).waitFor();
  await page.getByRole("button", { name: /^Drop parcel/ }).click();
  await older("park");
  await newer("park");
  await page.getByRole("row", { name: "parcel 0 0 0 4" }).waitFor(); // the question stays while the page learns of others
  await page.getByRole("button", { name: /^Drop 2 permanently parcel/ }).click();
  await page.waitForFunction(async () => (await (await fetch("/v1/groups/parcel")).json()).parked < 4);
  const { parked } = await ui.ask("/v1/groups/parcel/parked");
  assert.deepEqual(
    parked.map((/** @type {any} */ { stream }) => stream),
    ["parcel-older", "parcel-newer"],
  );
});

test("a retry that failed in the middle says how far it came, until others are handed out as well", async () => {
  for (const one of await leased("telegram", "1", "2")) await one("park");
  const page = await ui.open("#/work");
  await page.route("**/telegram/parked?*", (route) =>
    route.continue({ url: route.request().url().replace("limit=1000", "limit=1") }),
  );
  let asked = 0;
  await page.route("**/telegram/parked/retry", (route) => (asked++ === 0 ? route.continue() : route.abort()));
  await page.getByRole("button", { name: /^Retry 2 telegram/ }).click();
  const going = page.getByRole("listitem").filter({ hasText: "telegram: retrying 1 event" });
  await going.getByText("The remaining events were not retried").waitFor();
  assert.equal(await park("telegram", "no route"), 1);
  await going.getByText("0 of 1 done. 1 failed again.").waitFor();
  await ui.ask("/v1/groups/telegram/parked/retry", {});
  await going.waitFor({ state: "detached" });
});

test("thousands of events with one reason are handed out again by one click", async () => {
  const many = 2300;
  await ui.ask("/v1/groups/invoices", { match: { category: "invoice" }, start: "beginning" }, "PUT");
  for (let n = 0; n < many; n += 100) {
    const events = Array.from({ length: 100 }, (_, i) => ({ stream: `invoice-${n + i}`, type: "Invoiced", data: {} }));
    await ui.ask("/v1/append", { events });
  }
  for (let parked = 0; parked < many;) parked += await park("invoices", "the printer is out of paper", 100);
  const page = await ui.open("#/work");
  await page.getByRole("button", { name: /^Retry 2,300 invoices/ }).click();
  const going = page.getByRole("listitem").filter({ hasText: "invoices: retrying 2,300 events" });
  await going.getByText("0 of 2,300 done.").waitFor();
  await page.getByRole("listitem").filter({ hasText: "invoices: 2,300 events" }).waitFor({ state: "detached" });
  await page.waitForFunction(async () => (await (await fetch("/v1/groups/invoices")).json()).parked === 0);
  for (let n = 0; n < many;) n += await settle("invoices", { result: "done" }, 100);
  await going.waitFor({ state: "detached" });
  await ui.needs(page, 1);
});

test("a button keeps the focus while the list changes around it", async () => {
  await ui.ask("/v1/groups/billing", { match: { types: ["Billed"] }, start: "beginning" }, "PUT");
  await ui.append("bill-2", "Billed", {});
  await park("billing", "no route");
  const page = await ui.open("#/work/billing");
  await page.getByRole("link", { name: "billing: 1 event" }).click();
  await page.getByRole("button", { name: "Retry Billed of bill-2" }).focus();
  await ui.append("bill-1", "Billed", {});
  await park("billing", "no route");
  await page.getByRole("button", { name: "Retry Billed of bill-1" }).waitFor();
  const focused = await page.evaluate(() => document.activeElement?.getAttribute("aria-label"));
  assert.equal(focused, "Retry Billed of bill-2");
});

test("rows that stopped wait for a person", async () => {
  const definition = { match: { category: "cart" }, init: { n: 0 }, when: { Added: "{'n': state.n + event.data.n}" } };
  await ui.ask("/v1/projections/carts", definition, "PUT");
  for (let n = 1; n <= 12; n++) await ui.append(`cart-${n}`, "Added", { n: "two" });
  const page = await ui.open("#/work");
  await page.getByRole("link", { name: "carts: 12 rows stopped" }).click();
  await page.getByText("event.data.n is a string").waitFor(); // the reason, once
  await page.getByRole("link", { name: "Show 2 more" }).click();
  await page
    .getByRole("listitem")
    .filter({ hasText: /^cart-\d+ at event/ })
    .nth(11)
    .waitFor();
  await ui.needs(page, 2);
});

test("an event without a row is no row that stopped", async () => {
  const definition = { match: { category: "line" }, key: "event.data.item", when: { Added: "event.data" } };
  await ui.ask("/v1/projections/items", definition, "PUT");
  for (const n of [1, 2]) await ui.append("line-1", "Added", { n });
  for (const address of ["#/work", "#/state"]) {
    const page = await ui.open(address);
    const item = page.getByRole("listitem").filter({ has: page.getByRole("link", { name: /^items/ }) });
    await item.getByText("2 events have no known row").waitFor();
    assert.doesNotMatch(await item.innerText(), /stopped/);
  }
});

test("the time until a timer fires is counted by the cluster", async () => {
  await ui.browser.route("**/v1/cluster", async (route) => {
    const response = await route.fetch();
    const time = new Date(Date.now() + 3_600_000).toISOString(); // this machine's clock is an hour behind
    await route.fulfill({ response, json: { ...(await response.json()), time } });
  });
  const { timer } = await ui.ask("/v1/append", { in: "2h", events: [{ stream: "order-9", type: "Late" }] });
  const page = await ui.open("#/work");
  await page.getByText("in 59 min").waitFor();
  await ui.browser.unroute("**/v1/cluster");
  await ui.ask(`/v1/timers/${timer}`, undefined, "DELETE");
});

test("a person cancels a timer", async () => {
  await ui.ask("/v1/append", { events: [{ stream: "order-9", type: "PaymentTimedOut" }], in: "1h" });
  const page = await ui.open("#/work");
  await page.getByRole("button", { name: "Cancel PaymentTimedOut of order-9" }).click();
  await page.getByRole("button", { name: "Cancel permanently PaymentTimedOut of order-9" }).click();
  await page.getByText("No pending timers.").waitFor();
  assert.equal((await ui.ask("/v1/timers")).timers.length, 0);
});

test("the cluster says in words what the next failure would cost", async () => {
  const page = await ui.open("#/cluster");
  await page.getByRole("heading", { name: "1 node, the next failure stops appends." }).waitFor();
  await page.getByText("If it fails, nothing can be appended until it is back.").waitFor();
});

test("a node that can't write the archive, or does not respond, says why", async () => {
  const page = await ui.browser.newPage();
  await page.route("**/v1/cluster", async (route) => {
    const cluster = await ui.ask("/v1/cluster");
    cluster.members[0].archive_error = "the bucket is gone";
    cluster.members.push({
      id: "n2",
      server: "n2",
      role: "voter",
      alive: false,
      applied: 0,
      http: "",
      error: "its certificate has expired",
    });
    await route.fulfill({ json: { ...cluster, archive: {} } });
  });
  await page.goto(`${ui.node}/ui/#/cluster`);
  await page.getByText("can't be written: the bucket is gone").waitFor();
  await page.getByText("its certificate has expired").waitFor();
  await page.getByText("the archive's latest restore point is not known yet.").waitFor();
});

test("the cluster tells of the last backup, also after the node that was asked has restarted", async () => {
  const page = await ui.open("#/cluster");
  await page.getByText("Backup: none recorded.").waitFor();
  await ui.ask("/v1/backups", {});
  await page.getByText("Backup: the last ‘cairn backup’ completed").waitFor();
  const log = await ui.open();
  await log.getByRole("link", { name: "1 node," }).click();
  await log.getByText("Backup: the last ‘cairn backup’").waitFor();
  await ui.needs(log, 1); // when was the last backup?
  assert.equal((await ui.ask("/v1/streams/$log/events?order=desc&limit=1")).events[0].type, "backup-made");
});

test("a process says what it waits for, and a conversation what was said", async () => {
  const match = { types: ["OrderPlaced", "fulfil.Woken"] };
  await ui.ask("/v1/groups/fulfil", { match, key: "tag:order" }, "PUT");
  await ui.ask("/v1/projections/fulfil", { match: { category: "fulfil" }, when: { Row: "event.data" } }, "PUT");
  const since = new Date().toISOString();
  const waiting = { id: "x", for: ["PaymentReceived", "OrderCancelled"] };
  await ui.append("fulfil-71", "Row", { begun: since, since, steps: 1, did: ["StockReserved"], waiting });
  const page = await ui.open("#/work/fulfil");
  const row = page.getByRole("row", { name: /^fulfil-71 waiting waits for PaymentReceived or OrderCancelled/ });
  await row.getByText("Earlier steps: StockReserved").waitFor();
  const failed = { begun: since, since, steps: 1, did: ["DepositCharged"], failure: "the card is blocked" };
  await ui.append("fulfil-72", "Row", failed);
  await page.getByRole("row", { name: /^fulfil-72 \w+ DepositCharged has failed: the card is blocked/ }).waitFor();
  await ui.append("order-71", "OrderPlaced", {}, { tags: ["order:71"] });
  await park("fulfil", "the outcome of Booked is unknown");
  await page
    .getByRole("row", { name: /^fulfil-71 parked needs intervention: the outcome of Booked is unknown/ })
    .waitFor();
  await page.getByRole("link", { name: "fulfil: a workflow needs intervention" }).waitFor();
  await page.getByText(/^Stuck at 1 event of order-71\. Parked .+ \(.+\)\.$/).waitFor();
  const more = page.getByRole("link", { name: "There are more" });
  assert.equal(await more.count(), 0);
  const events = Array.from({ length: 99 }, (_, i) => ({ stream: `fulfil-8${i}`, type: "Row", data: failed }));
  await ui.ask("/v1/append", { events });
  await more.waitFor();
  await ui.append("fulfil-99", "Row", failed);
  await ui.append("order-99", "OrderPlaced", {}, { tags: ["order:99"] });
  await park("fulfil", "no address");
  await page.getByRole("row", { name: /^fulfil-99 parked/ }).waitFor(); // although it is not among the first
  await page.getByRole("link", { name: "fulfil-71" }).click();
  await page.getByText("The workflow needs intervention: the outcome of Booked is unknown").waitFor();
  await page.getByRole("navigation", { name: "State shown" }).getByRole("link", { name: "fulfil" }).click();
  await page.getByRole("row", { name: /^waiting.for .*PaymentReceived/ }).waitFor();
  const said = [
    { who: "user", text: "A train to Lisbon?" },
    { who: "assistant", tool: "find_train", text: '{"to":"Lisbon"}' },
  ];
  const position = await ui.append("chat-7", "Checkpoint", { blob: "x" }, { meta: { said } });
  const log = await ui.open(`#/log?event=${position}`);
  const list = log.getByRole("list", { name: "Events, newest first" });
  await list.getByText("A train to Lisbon?").waitFor();
  await log.getByRole("complementary").getByText("assistant called find_train").waitFor();
  const reply = { who: "assistant", text: "At 10:15." };
  await ui.append("chat-7", "Checkpoint", { blob: "y" }, { meta: { said: [reply] } });
  const chat = await ui.open("#/stream/chat-7");
  const talk = chat.getByRole("region", { name: "Conversation" });
  await talk.getByText("At 10:15.").waitFor();
  assert.match(await talk.innerText(), /^user\s+A train to Lisbon\?\s+assistant called find_train.*At 10:15\.$/s);
});

test("finished processes are filtered by outcome and date", async () => {
  await ui.ask("/v1/groups/ship", { match: { types: ["Packed", "ship.Woken"] }, key: "tag:parcel" }, "PUT");
  await ui.append("ship-1", "ship.Ended", {}, { causation_id: "start" });
  await ui.append("ship-2", "ship.Ended", { failure: "<b>no van</b>" }, { causation_id: "start" });
  await ui.append("ship", "ship.Ignored", { start: 2 }, { tags: ["parcel:1"] });
  const page = await ui.open("#/work/ship");
  await page.getByText("Finished workflows and ignored starts").click();
  await page.getByRole("row", { name: /^ship-1 completed/ }).waitFor();
  await page.getByRole("row", { name: /^ship-1 ignored Event 2/ }).waitFor();
  await page.getByLabel("Outcome").selectOption("failed");
  await page.getByRole("row", { name: "ship-2 failed <b>no van</b>" }).waitFor();
  assert.equal(await page.getByRole("row", { name: /^ship-1/ }).count(), 0);
  await page.getByLabel("Through").fill("2001-01-01");
  await page.getByText("No finished workflow matches.").waitFor();
});
