// Nine jobs of a person in support, each with a limit on clicks, and what else that person needs in the same shop.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { test } from "node:test";
import { begin } from "./node.js";
import { shop } from "./shop.js";

/** @typedef {import("playwright-core").Page} Page */

const ui = await begin();
const { settle } = await shop(ui);

/** Opens the web UI, types into Find anything, and presses Enter. @param {string} text */
async function find(text) {
  const page = await ui.open();
  await page.getByRole("list", { name: "Events, newest first" }).waitFor();
  await page.keyboard.press("/");
  await page.keyboard.type(`${text}\n`);
  return page;
}

/** @param {Page} page @param {string | RegExp} name */
const row = (page, name) => page.getByRole("row", { name });

/** @param {string} stream */
const lastOf = async (stream) => (await ui.ask(`/v1/streams/${stream}/events?order=desc&limit=1`)).events[0];

test("1: why is the balance of customer 1207 so low?", async () => {
  const page = await find("1207");
  await page.getByRole("heading", { name: "customer-1207" }).waitFor();
  await page.getByText("account-1207 balance 7.10").getByRole("link").click();
  await page.getByText(/^balance 7.10 −40.00 at [\w ,:]+ by triage$/).waitFor();
  await row(page, "balance 47.10 → 7.10 this event").waitFor();
  await page.getByText(/^customer-1207 .*name Nora Petrov/).waitFor();
  await ui.needs(page, 1);
  await page.getByRole("link", { name: "Merged data" }).click();
  await row(page, "amount 12.90 → 40 this event").waitFor();
});

test("2: which mails are not sent, whose are they, and did the retry work?", async () => {
  const page = await ui.open("#/work");
  await page.getByRole("link", { name: "mailer: 3 events" }).click();
  await row(page, /^OrderPaid order-2 customer:1207 .* ago .* ago/).waitFor();
  await page.getByRole("button", { name: /^Retry 3 mailer/ }).click();
  await settle({ result: "done" });
  await page.getByRole("main").getByText("All 3 are done.").waitFor();
  assert.notEqual(await page.evaluate(() => document.activeElement?.tagName), "BODY", "the focus was lost");
  await ui.needs(page, 2);
  await page.getByRole("link", { name: "Actions" }).click();
  await row(page, "3 events of mailer retried all done").waitFor();
  await page.goto(`${ui.node}/ui/#/stream/order-2`);
  await row(page, "1 event of mailer retried done").waitFor();
});

test("3: what did the agent say and do, and what did it know then?", async () => {
  const page = await find("I use 40");
  const found = page.getByRole("list", { name: "Events found" }).getByRole("link");
  await found.locator("mark").waitFor();
  await found.click();
  await page.getByRole("complementary").getByRole("link", { name: "case-3999" }).first().click();
  const talk = page.getByRole("region", { name: "Conversation" });
  await talk.getByText("Done: 40 used.").waitFor();
  assert.match(await talk.innerText(), /my credit.*I use 40.*Used in account-1207 amount 40.*Done/s);
  await page.getByRole("slider", { name: "Event" }).press("ArrowLeft");
  await page.getByText("As of version 2").waitFor();
  assert.doesNotMatch(await talk.innerText(), /Done|account-1207/);
  await ui.needs(page, 2);
  await page.goto(`${ui.node}/ui/#/log?stream_prefix=case-`);
  await page.getByRole("list", { name: "Events, newest first" }).getByText("I use 40").waitFor(); // however long it is
});

test("4: which orders are stuck, since when, and why?", async () => {
  const page = await find("open-orders");
  await page.getByText("150 rows").waitFor();
  const only = page.getByLabel("Only rows where");
  await only.pressSequentially("step is waits for pac");
  await page.getByRole("option", { name: "step is waits for packing 3" }).waitFor();
  await only.pressSequentially("\nplaced older than 2 days\n");
  await page.getByRole("status").getByText("2 of 150 rows").waitFor();
  await page.getByRole("button", { name: /^total/ }).click();
  await page.getByRole("button", { name: /^total/ }).click();
  await ui.needs(page, 2); // and two conditions
  await page.reload(); // the address has the question
  await row(page, "Sum of all 2 0.30").waitFor();
  assert.match(await page.locator("tbody").innerText(), /^order-2.*17 days ago.*order-1.*18 days ago/s);
  const [download] = await Promise.all([
    page.waitForEvent("download"),
    page.getByRole("button", { name: "CSV" }).click(),
  ]);
  assert.match(
    await readFile(await download.path(), "utf8"),
    /^\ufeffRow,step,placed \(.+\),total\norder-2,waits for packing,[\d :.-]+,0.2\norder-1,.*\n$/,
  );
  await page.goto(`${ui.node}/ui/#/stream/order-1`);
  await row(page, "OrderPacked to order-1 rejected not enough in stock").waitFor();
});

test("5: where has the stock gone?", async () => {
  const page = await find("lamp-red");
  await page.getByText(/^left 0 −2,166 at [\w ,:]+ by Sami$/).waitFor();
  await ui.needs(page, 0);
});

test("6: who erased this, and who deleted that?", async () => {
  const page = await find("session-7");
  await row(page, /\d session-7 deleted 1 event permanently deleted Nora$/).waitFor();
  await page.keyboard.press("/");
  await page.keyboard.type("letter-9\n");
  await row(page, /Data of 1 event erased: request 2026-17 .*removed from all cluster files Nora$/).waitFor();
  await ui.needs(page, 0);
  await page.getByRole("link", { name: "Actions" }).click();
  await page.getByLabel("Kind").selectOption("Definitions");
  await row(page, "Projection stock defined active").waitFor();
  assert.equal(await row(page, "session-7").count(), 0);
});

test("7: is the cluster well, and is there a backup?", async () => {
  const page = await ui.open();
  await page.getByRole("link", { name: "Cluster", exact: true }).click();
  await page.getByText("If it fails, nothing can be appended").waitFor();
  await page.getByText("Backup: none recorded.").waitFor();
  await ui.needs(page, 1);
});

test("8: what is the turnover, with and without SQL?", async (t) => {
  const page = await ui.open("#/projection/open-orders");
  await page.getByLabel("Sum by").selectOption("step");
  await row(page, "waits for payment 147 1,131.90").waitFor();
  assert.equal(await page.getByRole("link", { name: "Open in SQL" }).count(), 0, "nodes don't answer it");

  const command = ui.start("ui", "--no-browser");
  t.after(() => command.kill());
  const [address] = await once(command.stdout, "data");
  await page.goto(`${String(address).trim()}#/projection/open-orders`);
  await page.getByRole("link", { name: "Open in SQL" }).click();
  await page.getByRole("button", { name: "Run" }).click();
  await row(page, "Sum of all 150 1,132.50").waitFor();
  await page.getByRole("complementary", { name: "Tables" }).getByText("open_orderskeyplacedsteptotal").waitFor();
  await page.getByText("keep erased data until your next query").waitFor();
  await ui.needs(page, 2);
  await page.goto(`${page.url()}&time=${(await lastOf("account-1207")).time}`);
  await page.getByText("with the tables as they were then").waitFor();
  await page
    .getByLabel("Query")
    .fill("select type, count(*) from events where stream in ('shelf-1', 'account-1207') group by 1");
  await page.keyboard.press("Control+Enter");
  await row(page, "Sum of all 2 3").waitFor(); // the shelf was counted later
  await page.getByLabel("Query").fill("select nothing_here from open_orders");
  await page.keyboard.press("Control+Enter");
  await page.getByRole("alert").getByText("nothing_here").waitFor();
  assert.equal(await page.getByRole("row").count(), 0);
});

test("9: all works with keys, and a screen reader hears where one is", async () => {
  const page = await find("account-1207");
  await page.getByRole("status").getByText("account-1207 · Cairn").waitFor();
  assert.equal(await page.evaluate(() => document.activeElement?.tagName), "MAIN");
  await page.keyboard.press("?");
  await page.getByRole("dialog", { name: "Shortcuts" }).waitFor();
  await page.keyboard.press("Escape");
  await page.getByText("Now version 3").waitFor();
  // A key that is held changes the address more often than browsers allow.
  await page.getByRole("slider", { name: "Event" }).evaluate((/** @type {HTMLInputElement} */ slider) => {
    for (let i = 0; i <= 220; i++) {
      slider.value = String(i < 220 ? 1 + (i % 2) : 0);
      slider.dispatchEvent(new Event("input"));
    }
  });
  await page.getByText("As of version 1").waitFor();
  const { events } = await ui.ask("/v1/streams/account-1207/events");
  await page.waitForURL(new RegExp(`at=${events[0].position}$`));
  await page.getByRole("link", { name: "State", exact: true }).press("Enter");
  await page.getByRole("status").getByText("State · Cairn").waitFor();
  assert.equal(await page.evaluate(() => document.activeElement?.tagName), "MAIN");
  await ui.needs(page, 0);
});

test("an action's error is shown although a refresh has replaced its button", async () => {
  const page = await ui.open("#/work/fulfil");
  const confirm = page.getByRole("button", { name: "End the wait now fulfil-1" });
  await page.getByRole("button", { name: "Wake fulfil-1" }).click();
  const place = await confirm.locator("..").elementHandle();
  await page.route("**/v1/processes/fulfil/wake", async (route) => {
    await place?.evaluate((element) => element.remove());
    await route.fulfill({ status: 409, contentType: "application/problem+json", json: { detail: "it came too late" } });
  });
  await confirm.click();
  await page.getByText("it came too late").waitFor();
  await page.close();
});

test("a list that changes its order keeps the focus", async () => {
  const page = await ui.open("#/work");
  const source = await readFile(new URL("../page/renew.js", import.meta.url), "utf8"); // the node serves only a bundle
  await page.evaluate(`globalThis.renew = (() => { ${source.replace("export ", "")}; return renew; })()`);
  const seen = await page.evaluate(() => {
    const renew = Reflect.get(globalThis, "renew");
    const list = document.body.appendChild(document.createElement("div"));
    const make = (/** @type {string} */ text) => Object.assign(document.createElement("button"), { textContent: text });
    renew(list, [..."abcde"], String, make);
    const focused = /** @type {HTMLElement} */ (list.children[3]);
    let blurs = 0;
    focused.addEventListener("blur", () => blurs++);
    focused.focus();
    renew(list, [..."cdfae"], String, make);
    return { order: list.textContent, blurs, isFocused: document.activeElement === focused };
  });
  assert.deepEqual(seen, { order: "cdfae", blurs: 0, isFocused: true });
  await page.close();
});

test("processes are woken, retried and ended", async () => {
  const page = await ui.open("#/work/fulfil");
  const press = (/** @type {string} */ name) => page.getByRole("button", { name }).click();
  await page.getByRole("row", { name: "fulfil.Woken fulfil for trip:1" }).waitFor();
  await page.getByRole("link", { name: "Open the workflows" }).waitFor();
  assert.equal(await page.getByRole("button", { name: "Drop" }).count(), 0, "a process can't go on without its event");
  await press("Wake fulfil-1");
  await page.getByText("It stops waiting for Paid, and continues as if the wait had timed out.").waitFor();
  await press("End the wait now fulfil-1");
  await page.getByText("fulfil-1 goes on, as if the time of its wait were up.").waitFor();
  const { type, id, tags } = await lastOf("fulfil");
  assert.deepEqual({ type, id, tags }, { type: "fulfil.Woken", id: "wait-1", tags: ["trip:1", "told-by:person"] });

  await press("Step did not run fulfil-2");
  await press("Run Booked again fulfil-2");
  await page.getByText("fulfil-2 goes on.").waitFor();
  assert.deepEqual((await lastOf("fulfil-2")).data, { id: "step-2" });
  await page.getByLabel("Step result, as JSON: fulfil-3").fill("14A");
  await press("Step ran fulfil-3");
  await press("Continue without running Booked fulfil-3");
  await page.getByText("The result must be JSON").waitFor();
  await page.getByLabel("Step result, as JSON: fulfil-3").fill('"14A"');
  await press("Step ran fulfil-3");
  await press("Continue without running Booked fulfil-3");
  await page.getByText("fulfil-3 goes on.").waitFor();
  const step = await lastOf("fulfil-3");
  assert.deepEqual(
    [step.type, step.id, step.data, step.tags],
    ["Booked", "step-3", "14A", ["trip:3", "told-by:person"]],
  );
  assert.equal((await ui.ask("/v1/groups/fulfil")).parked, 1);

  await page.getByRole("link", { name: "fulfil-4" }).click();
  await page.getByLabel("Reason").fill("the customer has called");
  await press("Cancel fulfil-4");
  await press("Cancel and compensate fulfil-4");
  await page.getByText("fulfil-4 is cancelled, but nothing is undone yet").waitFor();
  await page.getByText("being cancelled").waitFor();
  await row(await ui.open("#/work/fulfil"), /^fulfil-4 .*being cancelled .*the customer has called/).waitFor();
  await page.bringToFront();
  await press("Terminate fulfil-4");
  await press("Terminate without compensation fulfil-4");
  await page.getByText("fulfil-4 has ended.").waitFor();
  const spans = page.getByRole("list", { name: "Timeline" });
  await spans.getByText("terminated").waitFor();
  assert.match(
    await spans.innerText(),
    /Paid.*1 failed attempt.*the airline did not answer.*Cancelled by an operator.*Finished/s,
  );
  assert.deepEqual((await lastOf("fulfil-4")).data, { failure: "the customer has called" });
  assert.equal((await ui.ask("/v1/groups/fulfil")).parked, 0);
  assert.doesNotMatch(await ui.cairn("process", "list", "fulfil"), /trip:4/);

  const actions = await ui.open("#/actions?kind=Workflows");
  for (const name of [
    /trip:1 of fulfil woken goes on/,
    /trip:4 of fulfil cancelled: the customer has called/,
    /trip:4 of fulfil terminated/,
  ])
    await actions.getByRole("row", { name }).waitFor();
});

test("cancelling the timer of a wait wakes its process, and ending the process does not", async () => {
  for (const n of [5, 6]) {
    const [id, tags] = [`wait-${n}`, [`trip:${n}`]];
    const events = [{ stream: "fulfil", type: "fulfil.Woken", id, tags }];
    const headers = { "content-type": "application/json", "idempotency-key": id };
    await fetch(`${ui.node}/v1/append`, { method: "POST", headers, body: JSON.stringify({ in: "24h", events }) });
    const { at: until } = await ui.ask(`/v1/timers/${id}%2F0`);
    await ui.append(`fulfil-${n}`, "fulfil.Begun", { after: 1 }, { tags });
    await ui.append(`fulfil-${n}`, "fulfil.Waiting", { id, for: [], until }, { tags: [...tags, "waits-for:row"] });
  }
  await ui.ask("/v1/projections/fulfil/rows/fulfil-6"); // the list is up to date from here on
  const page = await ui.open("#/work/fulfil");
  const press = (/** @type {string} */ name) => page.getByRole("button", { name, exact: true }).click();
  await row(page, "ends the wait of fulfil-5").getByRole("link", { name: "fulfil-5" }).waitFor();
  await press("Wake fulfil-5 now");
  await press("Wake fulfil-5 before its deadline");
  await page.getByText("fulfil-5 no longer waits for it.").waitFor();
  assert.equal((await lastOf("fulfil")).id, "wait-5");

  await press("Terminate fulfil-6");
  await press("Terminate without compensation fulfil-6");
  await page.getByText("fulfil-6 has ended.").waitFor();
  assert.equal((await ui.ask("/v1/timers/wait-6%2F0")).state, "cancelled");
  assert.equal((await lastOf("fulfil")).id, "wait-5");
  const { type, tags } = await lastOf("fulfil-6");
  assert.deepEqual({ type, tags }, { type: "fulfil.Ended", tags: ["trip:6", "told-by:person"] });

  await press("Cancel fulfil-5");
  await press("Cancel and compensate fulfil-5");
  await row(page, /^fulfil-5 .*being cancelled/).waitFor();
});

test("tags that Cairn adds for its own use relate no streams", async () => {
  const own = ["namespace:", "checkpoint:1", "writes:1", "once:1", "waits-for:row"];
  await ui.append("langgraph-1", "Noted", {}, { tags: ["namespace:shop"] });
  await ui.append("langgraph-1", "WritesSaved", {}, { tags: [...own, "guest:1"] });
  const page = await ui.open("#/stream/langgraph-1");
  await page.getByRole("heading", { name: "With the same tag" }).waitFor();
  assert.deepEqual(await page.locator(".sharing dt").allInnerTexts(), ["guest:1", "namespace:shop"]);
});

test("outcomes are there for printing, also if their lines never come into sight", async () => {
  for (const address of ["#/stream/letter-9", "#/actions"]) {
    const page = await ui.browser.newPage();
    await page.addInitScript(() => {
      IntersectionObserver.prototype.observe = () => {};
    });
    await page.goto(`${ui.node}/ui/${address}`);
    await row(page, /request 2026-17 .*removed from all cluster files/).waitFor();
  }
});

test("paper has all rows, and a faulty condition has none", async () => {
  const page = await ui.open("#/projection/open-orders");
  await page.getByRole("button", { name: "More: showing 100 of 150" }).waitFor();
  await page.evaluate(() =>
    addEventListener("beforeprint", () => (document.title = `${document.querySelectorAll("tbody tr").length}`)),
  );
  const pages = (await page.pdf({ format: "A4" })).toString("latin1").match(/\/Type \/Page\b/g) ?? [];
  assert.equal(await page.title(), "150");
  assert(pages.length >= 3, `${pages.length} pages`);
  await page.getByRole("button", { name: "Load" }).click();
  await page.getByRole("textbox", { name: "Condition" }).fill("state.step = 'waits for parcel'");
  await page.getByRole("alert").waitFor();
  assert.equal(await page.getByRole("row").count(), 0);
  assert.equal(await page.getByRole("link", { name: "Rows" }).getAttribute("aria-current"), "page");
});

test("each change of a long text is shown where it is", async () => {
  const filler = "The customer has called again. ".repeat(25);
  const note = (/** @type {string} */ day, /** @type {number} */ refund) =>
    `${filler}Due on ${day}. ${filler}Refund promised: ${refund} EUR.`;
  await ui.append("note-1", "Noted", { text: note("Monday", 40) });
  await ui.append("note-1", "Noted", { text: note("Friday", 400) });
  const page = await ui.open("#/stream/note-1");
  const values = page.getByRole("table", { name: "Values" });
  await values.waitFor();
  assert.deepEqual(await values.locator("mark").allInnerTexts(), ["Monday", "40", "Friday", "400"]);
  assert.match(await values.locator("ins").innerText(), /^….{40}Friday.{40}….{40}400 EUR\.$/);
});

test("a filter narrows, and one that is none says so", async () => {
  const page = await ui.open("#/log?tag=customer:1207");
  await row(page, "OrderPlaced 4").getByRole("link").click();
  await page.waitForURL(/tag=customer%3A1207&type=OrderPlaced/);
  await page.getByRole("combobox", { name: "Filter" }).fill("data.total>100");
  await page.keyboard.press("Enter");
  await page.getByText("“data.total>100” is not a valid filter.").waitFor();
  await page.goto(`${ui.node}/ui/#/log?correlation=case-3999`);
  await page.getByText("The URL contains “correlation”").waitFor();
  assert.equal(await page.getByRole("list", { name: "Events, newest first" }).count(), 0);
});

test("a node that doesn't answer is not taken for one that refused nothing", async () => {
  const page = await ui.browser.newPage();
  await page.route("**/v1/refusals?*", (route) => route.fulfill({ json: { refusals: [], missing: ["node-1"] } }));
  await page.goto(`${ui.node}/ui/#/stream/order-9`);
  await page.getByText("node-1 did not respond, so appends rejected there are missing.").waitFor();
});
