import assert from "node:assert/strict";
import { once } from "node:events";
import { rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { begin } from "./node.js";

const secret = join(tmpdir(), `cairn-ui-secret-${process.pid}`);
writeFileSync(secret, "a secret for tests alone", { mode: 0o600 });
after(() => rmSync(secret));
const ui = await begin({ CAIRN_AUTH: "true", CAIRN_SECRET_FILE: secret });

/** Position of an event that narrow tokens may read. */
let placed = 0;

before(async () => {
  ui.token = await ui.cairn("token", "create", "ann", "--admin", "--secret-file", secret);
  placed = await ui.append("order-7", "OrderPlaced", { total: 30 });
  await ui.append("salary-1", "Raised", {});
  await ui.ask("/v1/groups/payroll", { match: { category: "salary" }, start: "beginning" }, "PUT");
  await ui.ask("/v1/projections/stock", { match: { category: "order" }, when: { OrderPlaced: "event.data" } }, "PUT");
});

/** Looks at an address with a new token. @param {string} name @param {string[]} rights @param {string} [address] */
async function lookAs(name, rights, address) {
  const token = await ui.cairn("token", "create", name, ...rights, "--secret-file", secret);
  const page = await ui.open(address);
  await page.getByLabel("Token").fill(token);
  await page.getByRole("button", { name: "Sign in" }).click();
  return { page, token };
}

test("the audit trail names the author of a release", async () => {
  const examples = [{ old: {}, new: {} }];
  await ui.ask("/v1/types/Archived/schemas/1", { schema: {} }, "PUT");
  await ui.ask("/v1/types/Archived/schemas/2", { schema: {}, upcast: "data", examples }, "PUT");
  const { page } = await lookAs("auditor", ["--admin"], "#/actions");
  await page.getByRole("row", { name: /Schema 2 of Archived registered .*token ann/ }).waitFor();
  await page.getByRole("row", { name: /Release \d+ took effect .*token ann/ }).waitFor();
});

test("a token is typed in once, and goes to new tabs", async () => {
  const page = await ui.open("#/log?event=2");
  await page.getByLabel("Token").fill("cairn_7_wrong");
  await page.getByRole("button", { name: "Sign in" }).click();
  await page.getByRole("alert").waitFor();
  await page.getByLabel("Token").fill(ui.token);
  await page.getByRole("button", { name: "Sign in" }).click();
  await page.getByRole("link", { name: "OrderPlaced" }).first().waitFor();
  assert.match(page.url(), /event=2$/, "the address was kept");
  const other = await ui.open("#/state");
  await other.getByRole("row", { name: "salary-1" }).waitFor();
  assert.equal(await other.getByLabel("Token").count(), 0);
  await other.getByRole("button", { name: "Sign out ann" }).click();
  await other.getByLabel("Token").waitFor();
  await page.reload();
  await page.getByLabel("Token").waitFor();
});

test("views begin with what a narrow token may read", async () => {
  const { page } = await lookAs("shop", ["--read", "order-*"]);
  await page.getByRole("link", { name: "OrderPlaced" }).waitFor();
  assert.match(page.url(), /category=order$/);
  await page.getByRole("link", { name: "order-*" }).waitFor();
  assert.equal(await page.getByText("Raised").count(), 0);
  const says = { State: "Your token may not read any.", Work: "Your token may not list groups.", Cluster: "1 node" };
  for (const [view, text] of Object.entries(says)) {
    await page.getByRole("link", { name: view, exact: true }).click();
    await page.getByRole("main").getByText(text).waitFor();
    assert.equal(await page.getByText("Missing permission").count(), 0, view);
  }
});

test("who may read no stream sees what else the token is for", async () => {
  const rights = ["--projection", "stock", "--work", "payroll", "--append", "order-*"];
  const { page } = await lookAs("robot", rights);
  const main = page.getByRole("main");
  await main.getByText("It may append to order-*.").waitFor();
  const field = page.getByRole("combobox", { name: "Find anything" });
  for (const [text, found] of Object.entries({
    sto: "Projection stock",
    pay: "Group payroll",
    order: "Row of stock order-7",
  })) {
    await field.fill(text);
    await page.getByRole("option", { name: found }).waitFor();
  }
  await field.press("Escape");
  await main.getByRole("link", { name: "payroll" }).waitFor();
  await main.getByRole("link", { name: "stock" }).click();
  await main.getByRole("link", { name: "order-7" }).click();
  await main.getByText("Your token may not read this event.").waitFor();
  assert.equal(await page.getByText("Missing permission").count(), 0);
});

test("a team sees its own projections and groups, and no others", async () => {
  const match = { within: ["order-*"] };
  await ui.ask("/v1/groups/order_mailer", { match, start: "beginning" }, "PUT");
  await ui.ask("/v1/projections/order_totals", { match, when: { OrderPlaced: "event.data" } }, "PUT");
  const { page } = await lookAs("team", ["--define", "order*", "--read", "order*"], "#/work");
  const main = page.getByRole("main");
  await main.getByRole("link", { name: "order_mailer" }).first().waitFor();
  assert.equal(await main.getByText("payroll").count(), 0);
  await page.getByRole("link", { name: "State", exact: true }).click();
  await main.getByRole("link", { name: "order_totals" }).waitFor();
  assert.equal(await main.getByRole("link", { name: "stock" }).count(), 0);
  await main.getByRole("link", { name: "order_totals" }).click();
  await main.getByRole("link", { name: "order-7" }).waitFor();
  assert.equal(await page.getByText("Missing permission").count(), 0);
});

test("a narrow token sees all that it may around an event", async () => {
  const effect = { causation_id: (await ui.ask(`/v1/events/${placed}`)).id };
  await ui.append("order-8", "OrderCopied", {}, effect);
  await ui.append("salary-1", "BonusPaid", {}, effect);
  for (const [name, right] of [
    ["orders", "order-*"],
    ["order", "order-7"],
  ]) {
    const { page } = await lookAs(`${name}`, ["--read", `${right}`], `#/log?event=${placed}`);
    const side = page.getByRole("complementary", { name: "Event" });
    await side.getByRole("heading", { name: "OrderPlaced" }).waitFor();
    await side.getByText("Events that your token may not read are missing here.").waitFor();
    assert.equal(await side.getByRole("link", { name: "OrderCopied" }).count(), right === "order-*" ? 1 : 0);
    await page.getByRole("region", { name: "Log" }).getByRole("link").first().waitFor();
    assert.equal(await page.getByText("Missing permission").count(), 0);
    await page.getByRole("button", { name: "Sign out" }).click();
  }
});

test("no token gets into an address", async () => {
  const page = await ui.open();
  const search = page.getByLabel("Find anything");
  await page.getByLabel("Token").waitFor();
  assert.equal(await search.isDisabled(), true, "somebody may take it for the field of the token");
  await page.getByLabel("Token").fill(ui.token);
  await page.getByRole("button", { name: "Sign in" }).click();
  await page.getByRole("link", { name: "Raised" }).first().waitFor();
  /** @type {string[]} */
  const addresses = [];
  page.on("request", (request) => addresses.push(request.url()));
  page.on("framenavigated", (frame) => addresses.push(frame.url()));
  const fields = { "Find anything": "Log", Filter: "Log", "Streams that begin with": "State" };
  for (const [name, view] of Object.entries(fields)) {
    await page.getByRole("link", { name: view, exact: true }).click();
    const field = page.getByLabel(name, { exact: true });
    await field.fill(`is it ${ui.token}`);
    assert.equal(await field.inputValue(), "is it ");
    assert.match(await field.evaluate((/** @type {HTMLInputElement} */ e) => e.validationMessage), /token/);
    await field.press("Enter");
  }
  await page.getByRole("link", { name: "Log", exact: true }).click();
  await page.getByRole("link", { name: "Raised" }).first().waitFor();
  assert(addresses.length > 0);
  assert.deepEqual(
    addresses.filter((address) => address.includes("cairn_")),
    [],
  );
});

test("cairn ui lends its token to the browser that has the address", async () => {
  const command = ui.start("ui", "--no-browser", "--token", ui.token);
  after(() => command.kill());
  const [address] = await once(command.stdout, "data");
  const page = await ui.browser.newPage();
  await page.goto(String(address).trim());
  await page.getByRole("link", { name: "Raised" }).first().waitFor();
  assert.equal(await page.evaluate(() => sessionStorage.length), 0);
  await page.getByRole("link", { name: "OrderPlaced" }).first().click();
  await page.getByText('"total": 30').waitFor();
});

test("a stream that a narrow token may not read says so", async () => {
  const token = await ui.cairn("token", "create", "guest", "--read", "order-*", "--secret-file", secret);
  const page = await ui.open("#/stream/salary-1");
  await page.getByLabel("Token").fill(token);
  await page.getByRole("button", { name: "Sign in" }).click();
  await page.getByText("Your token may not read this.").waitFor();
});

test("the cluster's page shows what tokens do, and to a narrow token only its own", async () => {
  const { page } = await lookAs("slowed", ["--read", "order-*"], "#/cluster");
  await ui.cairn("token", "limit", "slowed", "--rate", "1234", "--secret-file", secret);
  const tokens = page.getByRole("table", { name: "Usage per second by token" });
  await tokens.getByRole("cell", { name: "1,234" }).waitFor();
  assert.deepEqual(await tokens.getByRole("rowheader").allTextContents(), ["slowed"]);

  await page.close(); // or the next tab would get its token
  const all = (await lookAs("watcher", ["--admin"], "#/cluster")).page;
  await all.getByRole("rowheader", { name: "slowed" }).waitFor();
  await all.getByRole("rowheader", { name: "stock" }).waitFor();
});

test("a tenant's token lists its rows, and sees only its part of a decision", async () => {
  await ui.ask("/v1/projections/tasks", { match: { types: ["Added"] } }, "PUT");
  for (const tenant of ["acme", "other"]) await ui.append(`${tenant}.task-1`, "Added", { title: `plan of ${tenant}` });
  const meta = { decided_on: { streams: ["acme.task-1", "other.task-1"] } };
  const position = await ui.append("acme.task-1", "Claimed", {}, { meta });
  const { page } = await lookAs(
    "acme",
    ["--read", "acme.*", "--projection", "tasks:acme.*"],
    `#/log?event=${position}`,
  );
  const decision = page.getByRole("group", { name: "Decided on" });
  await decision.getByText("Missing permission: read other.task-1").waitFor();
  assert.deepEqual((await decision.innerText()).match(/plan of \w+/g), ["plan of acme"]);
  await page.getByRole("link", { name: "State", exact: true }).click();
  await page.getByRole("region", { name: "Projections" }).getByRole("link", { name: "tasks" }).click();
  await page.getByText("1 row", { exact: true }).waitFor();
  await page.getByRole("cell", { name: "plan of acme" }).waitFor();
});
