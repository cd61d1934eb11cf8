// A support desk whose agents refund through a workflow: a ticket's page, failed workflows, and their reruns.
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { axe, begin } from "./node.js";

const ui = await begin();
await ui.ask(
  "/v1/projections/tickets",
  {
    match: { category: "acme.ticket" },
    init: { status: "open" },
    when: {
      TicketOpened: "{'customer': event.data.customer, 'subject': event.data.subject}",
      RefundRequested: "{'status': 'waits for approval', 'amount': event.data.amount}",
      Approved: "{'status': 'approved'}",
    },
  },
  "PUT",
);
const guards = { "*": [{ rule: "event.tags.all(t, t.contains(':acme.'))", message: "a tag of another tenant" }] };
const key = "event.stream.startsWith('acme.') ? 'acme.' : null";
await ui.ask("/v1/projections/tenant_tags", { key, when: { "*": "{}" }, guards }, "PUT");
const definition = { begins: "RefundRequested", hears: ["Approved"] };
await ui.ask("/v1/processes/refund", { key: "ticket", ...definition }, "PUT");

/** Leases the next event and sends a worker's reports for it. @param {object[]} reports @returns {Promise<any>} the first reply */
async function work(...reports) {
  const { deliveries } = await ui.ask("/v1/groups/refund/lease", { worker: "w1", max: 1, wait: "30s" });
  const { event, fence, attempt } = deliveries[0];
  const common = { ...definition, worker: "0b7c1e52-worker", position: event.position, fence, attempt };
  const first = await ui.ask("/v1/processes/refund/report", { ...common, opens: true });
  let { last } = first;
  for (const report of reports)
    ({ last } = await ui.ask("/v1/processes/refund/report", { ...common, last, ...report }));
  return first;
}

/** Opens a ticket whose workflow authorises a card, and waits for approval. @param {number} n */
async function request(n) {
  const [stream, tags, correlation_id] = [`acme.ticket-${n}`, [`ticket:acme.${n}`], `case-${n}`];
  const said = (/** @type {string} */ who, /** @type {string} */ text) => ({ said: [{ who, text }] });
  const opened = { customer: "Ann Example", subject: "The lamp arrived broken" };
  await ui.append(stream, "TicketOpened", opened, { tags, correlation_id, meta: said("user", opened.subject) });
  const meta = { ...said("agent", "I have requested a refund of 30."), decided_on: { streams: [stream] } };
  const position = await ui.append(stream, "RefundRequested", { amount: 30 }, { tags, correlation_id, meta });
  await work({ did: { type: "CardAuthorised", n: 0, data: { code: "A1" } } }, { waits: { for: ["Approved"] } });
  return position;
}

/** Approves a ticket's refund, whose payment then fails. @param {number} n */
async function fail(n) {
  await ui.append(`acme.ticket-${n}`, "Approved", { by: "Sami" }, { tags: [`ticket:acme.${n}`] });
  const failure = "the amount is over the limit";
  await work(
    { waits: { for: ["Approved"] } },
    { did: { type: "Paid", n: 0, failure } },
    { did: { type: "CardVoided", n: 0, undoes: true } },
    { ends: { failure } },
  );
}

/** Saves the page at two widths, if SCREENSHOTS names a folder. @param {import("playwright-core").Page} page @param {string} name */
async function capture(page, name) {
  const folder = process.env["SCREENSHOTS"];
  if (!folder) return;
  for (const width of [360, 1600]) {
    await page.setViewportSize({ width, height: width === 360 ? 1500 : 900 });
    await page.screenshot({ path: join(folder, `${name}-${width}.png`) });
  }
}

const requested = await request(1);
await fail(1);
await request(2);
await fail(2);
await request(3);

test("a ticket's page opens with its state and its own events", async () => {
  const page = await ui.open("#/stream/acme.ticket-1");
  const talk = page.getByRole("region", { name: "Conversation" });
  await talk.getByText("CardVoided").waitFor();
  await page.getByRole("row", { name: /^customer Ann Example/ }).waitFor();
  await page.getByRole("complementary").getByText("Projection changes").waitFor();
  await page.getByText("refund-acme.1 has failed").waitFor();
  await capture(page, "ticket");
  assert.doesNotMatch(await talk.innerText(), /refund\.Waiting|0b7c1e52/);
  assert.equal(await page.locator(".steps path").count(), 0, "a value that never changes is not plotted");
  assert.equal(await page.getByRole("link", { name: "tenant_tags" }).count(), 0);
  for (const width of [360, 1600]) {
    await page.setViewportSize({ width, height: 900 });
    const approval = await page.locator(".statement").getByRole("link", { name: "Approved" }).boundingBox();
    const conversation = await talk.boundingBox();
    assert(approval && approval.y + approval.height < 900, `at ${width} pixels, the approval is at ${approval?.y}`);
    assert(conversation && conversation.y > approval.y, "the conversation follows the history");
  }
});

test("a rename alone causes no warning, but a conversion does", async () => {
  const schemas = "/v1/types/TicketOpened/schemas";
  await ui.ask(`${schemas}/1`, { schema: {} }, "PUT");
  const examples = [{ old: { n: 1 }, new: { n: 1 } }];
  await ui.ask(`${schemas}/2`, { schema: {}, renamed: "TicketCreated", upcast: "data", examples }, "PUT");
  const page = await ui.open(`#/log?event=${requested}`);
  const decision = page.getByRole("group", { name: "Decided on" });
  await decision.getByRole("link", { name: "TicketCreated" }).waitFor();
  await page.getByText("Projection changes").waitFor();
  await capture(page, "event");
  assert.doesNotMatch(await decision.innerText(), /schema/);

  await ui.append("price-1", "Priced", { n: 1 });
  const decided = await ui.append("price-1", "Sold", {}, { meta: { decided_on: { streams: ["price-1"] } } });
  await ui.ask("/v1/types/Priced/schemas/1", { schema: {} }, "PUT");
  const cents = { schema: {}, upcast: "{'n': data.n * 100}", examples: [{ old: { n: 1 }, new: { n: 100 } }] };
  await ui.ask("/v1/types/Priced/schemas/2", cents, "PUT");
  await page.goto(`${ui.node}/ui/#/log?event=${decided}`);
  await decision.locator(".careful", { hasText: "Possibly converted by a newer schema: 1 event." }).waitFor();
});

test("a single workflow event is shown, and collapses with the next", async () => {
  await ui.append("memo-1", "Noted", {});
  await ui.append("lone-1", "lone.Begun", { after: 1 });
  const page = await ui.open("#/log");
  const list = page.getByRole("list", { name: "Events, newest first" });
  await list.getByRole("link", { name: "lone.Begun" }).waitFor();
  assert.equal(await list.getByRole("button", { name: "1 workflow event" }).count(), 0);
  assert.doesNotMatch(await list.innerText(), /0b7c1e52/);
  await ui.append("lone-1", "lone.Waiting", { id: "a" });
  await list.getByRole("link", { name: "lone.Begun" }).waitFor({ state: "hidden" });
  await list.getByRole("button", { name: "2 workflow events" }).first().click();
  await ui.append("memo-1", "Archived", {});
  await list.getByRole("link", { name: "lone.Waiting" }).waitFor();
});

test("failed workflows need attention until they are rerun", async () => {
  const page = await ui.open("#/work");
  const entries = page.getByRole("list", { name: "Needs attention" });
  await entries.getByText("the amount is over the limit").waitFor();
  await page.getByRole("row", { name: /^refund workflows 1 unfinished: 1 waiting/ }).waitFor();
  await capture(page, "work");
  await entries.getByRole("link", { name: "refund: 2 workflows failed" }).click();
  await page.getByRole("row", { name: /^refund-acme.2 failed/ }).waitFor();
  await capture(page, "failures");
  await page.getByRole("table").getByRole("link", { name: "refund-acme.1" }).click();

  const rerun = async () => {
    await page.getByRole("button", { name: "Rerun ticket:acme.1" }).click();
    await page.getByRole("button", { name: "Run the workflow again" }).click();
  };
  const undoes = page.getByRole("group", { name: "CardVoided undoes" });
  await undoes.waitFor();
  await capture(page, "failed");
  await page.evaluate(axe);
  const faults = await page.evaluate(async () => (await /** @type {any} */ (globalThis).axe.run()).violations);
  assert.deepEqual(faults, []);
  await rerun();
  await page.getByText("Choose what CardVoided undoes.").waitFor();
  const checked = undoes.getByRole("checkbox", { checked: true });
  await undoes.getByLabel("Approved").check();
  await undoes.getByLabel("Nothing").check();
  assert.equal(await checked.count(), 1);
  await undoes.getByLabel("CardAuthorised").check();
  await undoes.getByLabel("Paid").check();
  assert.equal(await checked.count(), 2);
  await capture(page, "chosen");
  await rerun();
  await page.getByText("Rerun by an operator").waitFor();
  const { key_names } = await work(
    { did: { type: "CardAuthorised", n: 0, data: { code: "A2" } } },
    { waits: { for: ["Approved"] } },
    { did: { type: "Paid", n: 0 } },
    { ends: {} },
  );
  assert.deepEqual(
    [key_names.CardAuthorised, key_names.Paid],
    ["refund.rerun/1/CardAuthorised", "refund.rerun/1/Paid"],
  );
  await page.locator(".card").getByText("completed").waitFor();
  await capture(page, "rerun");

  await page.goto(`${ui.node}/ui/#/work/refund?outcome=failed`);
  await entries.getByRole("link", { name: "refund: 1 workflow failed" }).waitFor();
  await page.getByRole("row", { name: /^refund-acme.1 failed rerun/ }).waitFor();

  await page.goto(`${ui.node}/ui/#/actions`);
  await page.getByRole("row", { name: /ticket:acme.1 of refund rerun/ }).waitFor();
  await capture(page, "audit");
});
