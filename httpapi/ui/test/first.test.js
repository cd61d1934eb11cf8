// A developer's first day, and what a table and a stream say about the past.
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { test } from "node:test";
import { draftsIn } from "../page/appendcommand.js";
import { begin } from "./node.js";

const ui = await begin();
const manual = await readFile(new URL("../../../docs/projections.md", import.meta.url), "utf8");

/** The first block of the manual's page that has a text. @param {string} text */
const block = (text) =>
  manual
    .split("```")
    .find((part) => part.includes(text))
    ?.replace(/^\w*\n/, "") ?? "";

test("an empty cluster leads to the first event, the first projection and the first refusal", async () => {
  const page = await ui.open();
  const press = (/** @type {string} */ name) => page.getByRole("button", { name, exact: true }).click();
  await page.getByRole("link", { name: "Pay 100 into an account" }).click();
  await press("Append");
  await page.getByText(/FundsDeposited is event \d+, in account-7/).waitFor();
  await page.getByRole("link", { name: "Track the balances" }).click();
  await page.getByRole("row", { name: "account-7 100" }).waitFor();
  await press("Create");
  await page.getByRole("heading", { name: "account", exact: true }).waitFor();
  await ui.ask("/v1/projections/account/rows/account-7"); // it is live from here on
  await page.getByRole("link", { name: /^Try / }).click();
  await press("Append");
  await page.getByText("insufficient funds").waitFor();
  await page.getByText("That is all it takes.").waitFor();
  await ui.needs(page, 6);
  assert.equal((await ui.ask("/v1/streams/account-7/events")).events.length, 1);
});

test("what the manual shows can be pasted", async () => {
  const page = await ui.open("#/projection");
  await page.getByText("Nothing is stored.").waitFor();
  await page.getByRole("textbox", { name: "Definition" }).fill(block("name: email"));
  await page.getByRole("button", { name: "Create" }).click();
  await page.getByRole("heading", { name: "email" }).waitFor();
  await page.goto(`${ui.node}/ui/#/append`);
  await page.getByLabel("Or paste").fill(block("cairn append user-7"));
  await page.getByRole("button", { name: "Append" }).click();
  await page.getByText(/Registered is event \d+, in user-7/).waitFor();
  await page.getByRole("button", { name: "Append" }).click();
  await page.getByText("this address is taken").waitFor();

  assert.deepEqual(draftsIn(`$ bin/cairn append a-1 --type=T \\\n --tag "x:1" --id 7 --data '{"a":\n"b # c"}' # why`), [
    { stream: "a-1", type: "T", data: '{"a":\n"b # c"}', tags: ["x:1"], more: { id: "7" } },
  ]);
  assert.throws(() => draftsIn("cairn append a-1 --type T --in 1h"), /does not support --in/);
});

test("an append whose response is lost is stored once, with all its digits", async () => {
  const data = '{"amount":12345678901234567.89}';
  const page = await ui.open(`#/append?${new URLSearchParams({ stream: "account-8", type: "FundsDeposited", data })}`);
  await page.route("**/v1/append", (route) => route.fetch().then(() => route.abort()), { times: 1 });
  await page.getByRole("button", { name: "Append" }).click();
  await page.getByText("The outcome is unknown").waitFor();
  await page.getByRole("button", { name: "Append" }).click();
  await page.getByText("balance 12,345,678,901,234,567.89").waitFor();
  await ui.append("account-8", "FundsDeposited", { amount: 0.01 });
  await page.getByRole("link", { name: "account-8", exact: true }).click();
  await page.getByRole("row", { name: "balance 12,345,678,901,234,567.89 → 12,345,678,901,234,567.90" }).waitFor();
});

test("nothing says Loading once there is nothing to show", async () => {
  for (const [address, text] of Object.entries({
    "#/find?text=nowhere": "0 events found",
    "#/log?type=None": "No event matches",
  })) {
    const page = await ui.open(address);
    await page.getByText(text).waitFor();
    await page.waitForFunction(() => !document.querySelector(".loading:empty"));
  }
});

test("an address is found in any case of letters, and a barcode is no position", async () => {
  await ui.append("user-9", "Registered", { mail: "Maren.Okafor+parcels@Example.org" }, { tags: ["user:9"] });
  await ui.ask("/v1/projections/email/rows");
  const page = await ui.open("#/projection/email");
  await page.getByLabel("Search the rows").fill("maren.okafor+parcels@example.org");
  await page.getByText("1 of 2 rows").waitFor();
  const field = page.getByRole("combobox", { name: "Find anything" });
  await field.fill("maren.okafor+parcels@example.org");
  await field.press("Enter");
  await page.getByRole("table", { name: "Values" }).getByRole("link", { name: "user-9" }).waitFor();
  await page.getByRole("heading", { name: "With the same tag" }).waitFor();
  await field.fill("340434161094001561");
  await field.press("Enter");
  await page.waitForURL(/find\?text=340434161094001561$/);
});

test("As of is one moment for tables, streams and what shares a tag", async () => {
  await ui.ask("/v1/projections/parcels", { match: { category: "parcel" } }, "PUT");
  const tags = ["customer:3"];
  await ui.append("parcel-1", "Booked", { barcode: 4711, city: "Köln", status: "held" }, { tags });
  await ui.append("account-3", "FundsDeposited", { amount: 30 }, { tags });
  const { time } = await ui.ask(
    `/v1/events/${await ui.append("account-3", "FundsDeposited", { amount: 0.74 }, { tags })}`,
  );
  await ui.append("account-3", "FundsWithdrawn", { amount: 5 }, { tags });
  await ui.ask("/v1/projections/parcels/rows/parcel-1");
  const page = await ui.open("#/projection/parcels");
  await page.getByRole("row", { name: "Row status city barcode" }).waitFor();
  await ui.append("parcel-2", "Booked", { status: "booked" }, { tags });
  await ui.append("parcel-1", "Scanned", { status: "delivered" }, { tags });
  await page.getByRole("row", { name: "parcel-1 delivered" }).waitFor(); // an open table follows
  await page.getByRole("button", { name: "Columns" }).click();
  await page.getByLabel("Show city").uncheck();
  await page.getByRole("row", { name: "Row status barcode" }).waitFor();

  await page.goto(`${page.url()}&time=${time}`);
  await page.getByRole("row", { name: "parcel-1 held 4711" }).waitFor();
  await page.getByText("1 row", { exact: true }).waitFor();
  await page.getByRole("link", { name: "parcel-1" }).click();
  await page.getByText("account-3 balance 30.74").waitFor();
  await page.getByRole("heading", { name: "Delivery status current state" }).waitFor();
  assert.equal(await page.getByRole("link", { name: "parcel-2" }).count(), 0);
  await page.getByRole("link", { name: "account-3" }).click();
  await page.getByText("As of version 2").waitFor();
  await page.getByRole("button", { name: "Back to now" }).click();
  await page.getByText("Now version 3").waitFor();
  await page.getByText("parcel-2 status booked").waitFor();
  await page.getByRole("heading", { name: "Delivery status", exact: true }).waitFor();
});
