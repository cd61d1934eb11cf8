import assert from "node:assert/strict";
import { test } from "node:test";
import { begin } from "./node.js";

const ui = await begin();
for (let i = 0; i < 9; i++) await ui.ask(`/v1/projections/a${i}`, { match: { category: "none" } }, "PUT");
await ui.ask("/v1/projections/account", { match: { category: "account" } }, "PUT");
await ui.ask("/v1/groups/mailer", { match: { category: "order" } }, "PUT");
await ui.append("account-42", "FundsDeposited", { amount: 5 }, { tags: ["customer:1042"] });
const parcel = await ui.append("order-1", "ParcelSent", { to: { city: "Tromsø" } });
await ui.append("order-2", "ParcelSent", { to: { city: "Oslo" } });

test("one field finds everything that has a name", async () => {
  const page = await ui.open();
  const field = page.getByRole("combobox", { name: "Find anything" });
  const first = page.getByRole("listbox", { name: "Suggestions" }).getByRole("option").first();
  for (const [typed, kind, name, address] of /** @type {const} */ ([
    ["account 42", "Stream", "account-42", /#\/stream\/account-42$/],
    ["parcels", "Type", "ParcelSent", /#\/log\?type=ParcelSent$/],
    ["customer:1042", "Tag", "customer:1042", /tag=customer%3A1042$/],
    ["mailer", "Group", "mailer", /#\/work\/mailer$/],
    ["42", "Stream", "account-42", /#\/stream\/account-42$/],
    ["13", "Event", "13", /event=13$/],
  ])) {
    await field.fill(typed);
    await first.getByText(name, { exact: true }).waitFor();
    assert.equal(await first.innerText(), `${kind} ${name}`);
    await field.press("Enter");
    await page.waitForURL(address);
  }
  const { id } = await ui.ask(`/v1/events/${parcel}`);
  await field.fill(id);
  await page.getByRole("option", { name: "Event ParcelSent" }).click();
  await page.waitForURL(new RegExp(`event=${parcel}$`));
  await page.keyboard.press("Escape");
  await page.waitForURL(/#\/log$/);
  await field.fill("account-4");
  await page.getByRole("option", { name: "Row of account account-42" }).waitFor();
});

test("a value in data leads to its events at once, if a projection has it as its key", async () => {
  const definition = { match: { types: ["Registered"] }, key: "event.data.name", when: { Registered: "{}" } };
  await ui.ask("/v1/projections/name", definition, "PUT");
  await ui.append("user-1", "Registered", { name: "Ann Example" });
  const page = await ui.open();
  await page.getByRole("combobox", { name: "Find anything" }).fill("Ann Example");
  await page.getByRole("option", { name: "Row of name Ann Example" }).waitFor();
  await page.keyboard.press("Enter");
  await page.getByText("user-1").first().waitFor();
  await ui.needs(page, 0); // which events name her?
});

test("a word that somebody remembers leads to the event, with no click but Enter", async () => {
  const page = await ui.open();
  await page.getByRole("combobox", { name: "Find anything" }).waitFor();
  await page.keyboard.press("/");
  await page.keyboard.type("tromsØ\n");
  const list = page.getByRole("list", { name: "Events found, newest first" });
  await list.getByText("to.city Tromsø").locator("mark").waitFor(); // it shows what was found
  await page.getByText("The whole log was searched, 1 event found.").waitFor();
  await ui.needs(page, 0); // which event has this in its data?
  assert.equal(await list.getByRole("link").count(), 1);
  await list.getByRole("link").click();
  await page.getByRole("complementary").getByText(`Position ${parcel}.`).waitFor();
  const found = await ui.cairn("find", "TROMSØ");
  assert.equal(found.split("\n").length, 1);
  assert.equal(JSON.parse(found).position, parcel);
});

test("a search that is stopped and goes on at once finds each event once", async () => {
  const page = await ui.browser.newPage();
  let answer = () => {};
  const clicked = new Promise((resolve) => (answer = () => resolve(null)));
  await page.route(/events\?.*text=/, async (route) => {
    await clicked;
    await route.continue();
  });
  await page.goto(`${ui.node}/ui/#/find?text=Oslo`);
  await page.getByRole("button", { name: "Stop" }).click();
  await page.getByRole("button", { name: "Continue" }).click();
  answer();
  await page.getByText("The whole log was searched, 1 event found.").waitFor();
  assert.equal(await page.getByRole("list", { name: "Events found" }).getByRole("link").count(), 1);
});

test("the list says when more fit, and leads to them", async () => {
  const events = [1, 2, 3, 4, 5, 6, 7].map((n) => ({ stream: `account-9${n}`, type: "Opened", data: {} }));
  await ui.ask("/v1/append", { events });
  await ui.ask("/v1/projections/account/rows/account-97");
  const page = await ui.open();
  await page.getByRole("combobox", { name: "Find anything" }).fill("account-9");
  await page.getByRole("option", { name: "Row of account There are more" }).click();
  await page.getByText(/^7 of \d+ rows$/).waitFor();
});

test("cairn find leaves out the store's own streams, unless it is asked for them", async () => {
  assert.equal(await ui.cairn("find", "mailer"), "");
  assert.match(await ui.cairn("find", "mailer", "--prefix", "$"), /group-defined/);
});

test("an Enter that waits for the node doesn't take away a person who has gone on", async () => {
  const page = await ui.open("#/log");
  /** @type {(value?: unknown) => void} */
  let answer = () => {};
  const answered = new Promise((resolve) => {
    answer = resolve;
  });
  await page.route(/slowly/, async (route) => {
    await answered;
    await route.continue();
  });
  const field = page.getByRole("combobox", { name: "Find anything" });
  await field.fill("slowly");
  await field.press("Enter");
  await page.locator("form.looking").waitFor();
  await page.getByRole("link", { name: "Cluster", exact: true }).click();
  answer();
  await page.locator("form.looking").waitFor({ state: "detached" });
  assert.equal(await page.evaluate(() => location.hash), "#/cluster");
});
