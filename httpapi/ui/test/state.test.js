import assert from "node:assert/strict";
import { test } from "node:test";
import { begin } from "./node.js";

const ui = await begin();
const account = {
  match: { category: "account" },
  key: "event.stream",
  init: { balance: 0 },
  when: { FundsDeposited: "{'balance': state.balance + event.data.amount}" },
};

test("the slider shows a stream as it was, and the history follows", async () => {
  await ui.append("customer-9", "Registered", { name: "Ann", city: "Oslo" });
  await ui.append("customer-9", "Moved", { city: "Bergen" });
  const page = await ui.open("#/stream/customer-9");
  const values = page.getByRole("table", { name: "Values" });
  await values.getByRole("row", { name: "city Oslo → Bergen this event" }).waitFor();
  await values.getByRole("row", { name: /^name Ann Registered, / }).waitFor();
  await page.getByRole("slider", { name: "Event" }).press("ArrowLeft");
  await page.getByText("As of version 1: Registered").waitFor();
  await values.getByRole("row", { name: "city Oslo this event" }).waitFor();
  assert.match(page.url(), /#\/stream\/customer-9\?at=\d+$/);
  await page.reload();
  await page.getByText("As of version 1: Registered").waitFor();
  await page.getByRole("table", { name: "History" }).getByRole("link", { name: "Moved" }).click();
  await page.getByText("Now version 2: Moved").waitFor();
  await ui.append("customer-9", "Moved", { city: "Rome" });
  const old = await ui.open("#/stream/customer-9");
  await old.getByText("Now version 3: Moved").waitFor();
  await ui.append("customer-9", "Moved", { city: "Paris" });
  await old.getByText("Now version 4: Moved").waitFor();
});

test("an old value stands before the new one, and a name before its value, also in Arabic", async () => {
  await ui.append("customer-10", "Registered", { city: "الرياض", houses: 3, المدينة: "الرياض" });
  await ui.append("customer-10", "Moved", { city: "القاهرة" });
  const page = await ui.open("#/stream/customer-10");
  const left = async (/** @type {string} */ element) =>
    (await page.locator(`.values ${element}`).boundingBox())?.x ?? 0;
  assert((await left("del")) < (await left("ins")));
  const log = await ui.open("#/log?stream_prefix=customer-10&type=Registered");
  const history = page.getByRole("table", { name: "History" }).getByRole("row", { name: "Registered" });
  for (const place of [log, history]) {
    const words = place.locator(".data").locator("b, bdi");
    await words.first().waitFor();
    const places = await Promise.all((await words.all()).map(async (word) => (await word.boundingBox())?.x ?? 0));
    assert.equal(places.length, 6);
    assert.deepEqual(
      places,
      places.toSorted((a, b) => a - b),
    );
  }
});

test("a row is found by its projection, and has its own history", async () => {
  await ui.ask("/v1/projections/account", account, "PUT");
  await ui.append("account-7", "FundsDeposited", { amount: 100 });
  await ui.append("account-7", "FundsDeposited", { amount: 20.5 });
  const page = await ui.open();
  await page.getByRole("link", { name: "State" }).click();
  await page.getByRole("link", { name: "account", exact: true }).click();
  await page.getByRole("link", { name: "account-7" }).click();
  await page.getByRole("row", { name: "balance 100 → 120.50 this event" }).waitFor();
  assert.match(page.url(), /#\/row\/account\/account-7$/);
  await page.locator(".steps path").waitFor();
});

test("a stream that is not there yet appears with its first event", async () => {
  const page = await ui.open("#/stream/late-1");
  await page.getByText("There is no such stream").waitFor();
  await ui.append("late-1", "Came", { at: "last" });
  await page.getByRole("row", { name: "at last this event" }).waitFor();
});

test("streams are listed by the beginning of their names", async () => {
  for (const n of [1, 2]) await ui.append(`parcel-${n}`, "Sent", {});
  const page = await ui.open("#/state");
  await page.getByRole("textbox", { name: "Streams that begin with" }).fill("parcel-2");
  await page.getByRole("row", { name: "parcel-2 1" }).waitFor();
  await page.getByRole("row", { name: "parcel-1 1" }).waitFor({ state: "detached" });
});

test("a projection is tried as one types, and then defined", async () => {
  await ui.append("cart-1", "ItemAdded", { price: 4 });
  await ui.append("cart-1", "ItemAdded", { price: 2.5 });
  const page = await ui.open("#/projection");
  const definition = page.getByRole("textbox", { name: "Definition" });
  await page.getByText("Nothing is stored.").waitFor();
  await definition.fill(
    '{"match": {"category": "cart"}, "init": {"sum": 0}, "when": {"ItemAdded": "{\'sum\': state.sum + event.data.price"}}',
  );
  await page.getByText("when.ItemAdded, line 1").waitFor();
  await definition.fill(
    '{"match": {"category": "cart"}, "init": {"sum": 0}, "when": {"ItemAdded": "{\'sum\': state.sum + event.data.price}"}}',
  );
  await page.getByRole("row", { name: "cart-1 6.50" }).waitFor();
  assert.equal(
    (await ui.ask("/v1/projections")).projections.some((/** @type {any} */ p) => p.name === "cart"),
    false,
  );
  await page.getByRole("textbox", { name: "Name" }).fill("cart");
  await page.getByRole("button", { name: "Create" }).click();
  await page.getByRole("heading", { name: "cart" }).waitFor();
});

test("a history is a statement: who changed the balance, by how much, and what it was then", async () => {
  const fold = (/** @type {string} */ sign) =>
    `{'balance': state.balance ${sign} event.data.amount, 'last': event.data}`;
  const when = { FundsDeposited: fold("+"), FundsWithdrawn: fold("-") };
  await ui.ask("/v1/projections/purse", { match: { category: "purse" }, init: { balance: 0 }, when }, "PUT");
  await ui.append("purse-42", "FundsDeposited", { amount: 6349.21, by: "salary" }, { meta: { service: "bank" } });
  await ui.append("purse-42", "FundsWithdrawn", { amount: 77.49, order: 6221 }, { meta: { user: "alice" } });
  const last = await ui.append("purse-42", "FundsWithdrawn", { amount: 21.7, order: 6401 });
  await ui.ask("/v1/projections/purse/rows/purse-42");
  const page = await ui.open();
  await page.getByRole("combobox", { name: "Find anything" }).waitFor();
  await page.keyboard.press("/");
  await page.keyboard.type("purse-42\n");

  const history = page.getByRole("table", { name: "History" });
  await history.getByRole("row", { name: /FundsWithdrawn order 6401 −21.70 6,250.02/ }).waitFor();
  await history.getByRole("row", { name: /FundsWithdrawn order 6221 alice −77.49 6,271.72/ }).waitFor();
  await history.getByRole("row", { name: /FundsDeposited by salary bank \+6,349.21 6,349.21/ }).waitFor();
  await ui.needs(page, 0); // why is this balance wrong?
  await history.getByRole("link", { name: "FundsDeposited" }).click();
  await history
    .getByRole("row", { name: /FundsDeposited/ })
    .getByRole("link", { name: "Compare with now" })
    .click();
  await page.getByRole("row", { name: /^balance 6,349.21 → 6,250.02 FundsWithdrawn/ }).waitFor();
  await history.getByRole("combobox", { name: "Tracked field" }).selectOption("last.amount");
  await history.getByRole("row", { name: /FundsWithdrawn .* −55.79 21.70/ }).waitFor();
  /** @param {string} day @param {string} time */
  const asOf = async (day, time) => {
    await page.getByRole("button", { name: "As of" }).click();
    await page.getByLabel("Day", { exact: true }).fill(day);
    await page.getByLabel("Time of day").fill(time);
    await page.getByRole("button", { name: "Show" }).click();
  };
  await asOf("2020-01-01", "18:00");
  await page.getByText("As of 1 Jan 2020, 18:00:00").waitFor();
  await page.getByText("There was nothing at that time.").waitFor();
  await asOf("2999-01-01", "");
  await page.waitForURL((url) => !/[?&](at|time)=/.test(url.hash));
  await page.getByRole("complementary").getByText(`Position ${last}.`).waitFor();
});

test("a change is that of its event, whatever was deleted before it", async () => {
  const when = { Deposited: "{'balance': state.balance + event.data.amount}" };
  const wallet = { match: { category: "deposit" }, key: "event.data.owner", init: { balance: 100 }, when };
  await ui.ask("/v1/projections/wallet", wallet, "PUT");
  for (const [i, amount] of [1, 2, 4, 8, 16].entries())
    await ui.append(`deposit-${i}`, "Deposited", { owner: "ann", amount });
  await ui.ask("/v1/projections/wallet/rows/ann");
  const page = await ui.open("#/row/wallet/ann");
  await page.getByRole("row", { name: /deposit-0 .* \+1 101/ }).waitFor();
  for (const i of [0, 2]) await ui.ask(`/v1/streams/deposit-${i}`, undefined, "DELETE");
  await page.reload();
  for (const line of [/deposit-1 .* \+2 103/, /deposit-3 .* \+8 115/, /deposit-4 .* \+16 131/])
    await page.getByRole("row", { name: line }).waitFor();
  await page.getByRole("link", { name: "Deposited" }).last().click();
  await page.getByRole("row", { name: "balance 101 → 103 this event" }).waitFor();
});

test("a double click on More adds each line once", async () => {
  await ui.ask("/v1/projections/items", { match: { category: "item" } }, "PUT");
  const events = Array.from({ length: 150 }, (_, i) => ({ stream: `item-${i}`, type: "Added", data: { i } }));
  await ui.ask("/v1/append", { events });
  for (const address of ["#/projection/items", "#/state?prefix=item-"]) {
    const page = await ui.browser.newPage();
    let answer = () => {};
    const clicked = new Promise((resolve) => (answer = () => resolve(null)));
    await page.route(/[?&]after=item/, async (route) => {
      await clicked;
      await route.continue();
    });
    await page.goto(`${ui.node}/ui/${address}`);
    await page.getByRole("button", { name: "More" }).dblclick();
    answer();
    const lines = page.getByRole("link", { name: /^item-/ });
    await lines.nth(149).waitFor();
    await page.getByRole("button", { name: "More" }).waitFor({ state: "hidden" });
    assert.equal(await lines.count(), 150);
  }
});

test("the rows of a projection are a table, in which a condition finds some", async () => {
  const events = [5, -3.5, 1200].map((balance, i) => ({
    stream: `debt-${i}`,
    type: "Counted",
    data: { balance, owner: `o${i}` },
  }));
  await ui.ask("/v1/projections/debts", { match: { category: "debt" } }, "PUT");
  await ui.ask("/v1/append", { events });
  const page = await ui.open("#/projection/debts");
  await page.getByRole("columnheader", { name: "balance" }).waitFor();
  await page.getByRole("row", { name: "debt-2 1,200.00 o2" }).waitFor();
  await page.getByRole("button", { name: "Load" }).click();
  const condition = page.getByRole("textbox", { name: "Condition" });
  await condition.fill("state.balance < 0");
  await page.getByRole("row", { name: "debt-1 −3.50 o1" }).waitFor();
  await page.getByRole("row", { name: /^debt-2/ }).waitFor({ state: "detached" });
  assert.match(page.url(), /where=state.balance/);
  await condition.fill("state.balance <");
  await page
    .getByRole("alert")
    .getByText(/line 1/)
    .waitFor();
  await page.keyboard.press("Escape");
  await page.getByRole("link", { name: "Definition" }).click();
  const definition = page.getByRole("textbox", { name: "Definition" });
  await page.waitForFunction(
    (text) => text instanceof HTMLTextAreaElement && text.value,
    await definition.elementHandle(),
  );
  assert.match(await definition.inputValue(), /^match: \{category: debt\}/m);
});

test("a table counts the rows of all pages, and a long history can be shown whole", async () => {
  await ui.ask("/v1/projections/seats", { match: { category: "seat" } }, "PUT");
  for (const stream of [
    (/** @type {number} */ i) => `seat-${i}`,
    (/** @type {number} */ i) => `seat-${i + 510}`,
    () => "seat-0",
  ]) {
    const events = Array.from({ length: 510 }, (_, i) => ({ stream: stream(i), type: "Taken", data: { price: 2 } }));
    await ui.ask("/v1/append", { events });
  }
  await ui.ask("/v1/projections/seats/rows/seat-0");
  const page = await ui.open("#/projection/seats");
  await page.locator("tfoot").getByText("Sum of all 1,020").waitFor();
  await page.locator("tfoot").getByText("2,040").waitFor();
  await page.goto(`${ui.node}/ui/#/stream/seat-0`);
  await page.getByText("up to 10,000 at once").click();
  await page.locator(".statement tbody tr").nth(510).waitFor();
  assert.equal(await page.getByText("Earlier events").count(), 0);
});

test("the Load menu selects and sorts rows with an index, also after a reload", async () => {
  for (const kg of [9, 100, 2, 10]) await ui.append(`crate-${kg}`, "Weighed", { kg });
  await ui.ask("/v1/projections/crates", { match: { category: "crate" }, indexes: { weight: ["kg"] } }, "PUT");
  const page = await ui.open("#/projection/crates");
  await page.getByRole("button", { name: "Load", exact: true }).click();
  await page.getByLabel("Index", { exact: true }).selectOption({ label: "weight: kg" });
  await page.getByLabel("Descending").check();
  await page.getByLabel("Values of its leading fields").fill('{"weight": 9}');
  await page.getByText('index weight has no field "weight"').waitFor();
  await page.getByLabel("Values of its leading fields").fill("");
  await page.getByLabel("Range of the next field").fill('{"kg": {"gte": 9}}');
  for (const reloads of [false, true]) {
    if (reloads) await page.reload();
    await page.getByText("3 of 4 rows", { exact: true }).waitFor();
    const keys = await page.getByRole("link", { name: /^crate-/ }).allTextContents();
    assert.deepEqual(keys, ["crate-100", "crate-10", "crate-9"]);
  }
});

test("a build shows its slowest voter, or the node's own progress if the node is older", async () => {
  await ui.ask("/v1/projections/rebuilt", { match: { category: "rebuilt" } }, "PUT");
  const status = await ui.ask("/v1/projections/rebuilt");
  const next = { ...status, state: "building", position: 0, progress: 0.58 };
  const voters = {
    slowest_voter: { node: "n2", progress: 0.29, rate: 250_000, seconds_left: 40 },
    unreachable_voters: ["n3"],
  };
  let isOlder = false;
  const page = await ui.open("#/projection/rebuilt");
  await page.route("**/v1/projections/rebuilt?*", (route) => {
    if (!route.request().url().includes("voters=true")) return route.fulfill({ json: { ...status, next } });
    if (isOlder) return route.fulfill({ status: 400, json: { type: "urn:cairn:error:invalid-request" } });
    return route.fulfill({ json: { ...status, next: { ...next, ...voters } } });
  });
  await page
    .getByText("29 %, 250,000 events per second, about 40 s left (slowest voter: n2); no response from n3.")
    .waitFor();
  isOlder = true;
  await page.getByText("A newer definition is being built: 58 %.").waitFor();
});
