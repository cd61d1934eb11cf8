// From an event to what its author saw, and the lists of a tenant.
import assert from "node:assert/strict";
import { test } from "node:test";
import { begin } from "./node.js";

const ui = await begin();
await ui.ask("/v1/projections/task", { match: { types: ["Added", "Claimed", "Noted"] } }, "PUT");
for (let i = 0; i < 10; i++) await ui.append(`acme.fund-${i}`, "Funded", { amount: 700 + i });
await ui.append("other.task-1", "Added", { title: "Review", cost: 1 });
const before = await ui.append("acme.task-1", "Added", { title: "Übersetze", status: "open" });
const meta = { decided_on: { streams: ["acme.task-1"], query: { items: [{ types: ["Funded"] }] } } };
const { last_position: claimed } = await ui.ask("/v1/append", {
  events: [
    { stream: "acme.task-1", type: "Noted", data: { status: "noted" }, meta },
    { stream: "acme.task-1", type: "Claimed", id: "claim", data: { status: "taken" }, meta },
  ],
});
const released = await ui.append(
  "acme.task-1",
  "Released",
  {},
  {
    compensates: "claim",
    meta: { decided_on: { row: { projection: "task", key: "acme.task-1" } } },
  },
);
await ui.append("acme.fund-late", "Funded", { amount: 1 });

test("one click shows what the author read, and later removals are reported", async () => {
  const page = await ui.open("#/log");
  await page.getByRole("list", { name: "Events, newest first" }).getByText("Claimed").click();
  const decision = page.getByRole("group", { name: "Decided on" });
  await decision.getByText("The author read acme.task-1 and Funded events: 11 events.").waitFor();
  await ui.needs(page, 1);
  await decision.getByRole("button", { name: "Older events" }).click();
  await decision.getByText("acme.fund-0").waitFor();
  assert.equal(await decision.getByRole("listitem").count(), 11);
  await ui.ask("/v1/erasures", { stream: "acme.fund-9", reason: "test" });
  await ui.ask("/v1/streams/acme.fund-8", undefined, "DELETE");
  await page.reload();
  await decision.getByText("Erased since: 1 event.").waitFor();
  await decision.getByText("Deleted since: 1 event.").waitFor();
  assert.doesNotMatch(await decision.innerText(), /709|708/);
});

test("an event leads to the state before its whole append", async () => {
  for (const [view, name] of /** @type {const} */ ([
    [`#/log?event=${claimed}`, "State before this append"],
    [`#/log?event=${claimed}`, "Row before"],
    [`#/stream/acme.task-1?at=${claimed}`, "State before this append"],
  ])) {
    const page = await ui.open(view);
    await page.getByRole("link", { name }).click();
    await page.getByText(`As of position ${before}.`).waitFor();
    await page.locator(".values").getByText("open").waitFor();
    assert.doesNotMatch(await page.locator(".values").innerText(), /noted|taken/);
    await page.close();
  }
});

test("a compensated event and its correction link to each other", async () => {
  const page = await ui.open(`#/log?event=${claimed}`);
  await page
    .getByText("Compensated by")
    .getByRole("link", { name: `event ${released}` })
    .click();
  await page.getByText(`Compensates event ${claimed}, Claimed.`).waitFor();
  await page.getByRole("group", { name: "Decided on" }).getByText("taken").waitFor();
});

test("As of accepts a position, which links carry, and seconds", async () => {
  const page = await ui.open("#/projection/task");
  await page.getByRole("button", { name: "As of" }).click();
  await page.getByLabel("Position").fill(String(claimed - 1));
  await page.keyboard.press("Enter");
  await page.getByRole("cell", { name: "noted" }).waitFor();
  await page.getByRole("link", { name: "acme.task-1" }).click();
  await page.getByText("As of version 2: Noted").waitFor();
  await page.getByRole("button", { name: "As of" }).click();
  await page.getByLabel("Day", { exact: true }).fill("2020-01-01");
  await page.getByLabel("Time of day").fill("18:00:07");
  await page.getByRole("button", { name: "Show", exact: true }).click();
  await page.getByText("As of 1 Jan 2020, 18:00:07").waitFor();
});

test("a filtered table shows its total, and the node searches one that is too large", async () => {
  const page = await ui.open("#/projection/task?prefix=acme.");
  await page.getByText("1 of 2 rows").waitFor();
  const rows = Array.from({ length: 50_000 }, (_, i) => ({ key: `a${i}`, state: {} }));
  await page.route(
    ({ pathname, searchParams: query }) =>
      pathname.endsWith("/rows") && query.get("limit") === "1000" && !query.has("where"),
    (route) => route.fulfill({ json: { rows, next: "b", as_of: 1 } }),
  );
  await page.goto(`${ui.node}/ui/#/projection/task`);
  await page.getByText("Only 50,000 rows are loaded").waitFor();
  await page.getByRole("searchbox", { name: "Search the rows" }).fill("übers");
  await page.getByText("1 of 2 rows").waitFor();
  await page.getByRole("cell", { name: "Übersetze" }).waitFor();
  assert.equal(await page.getByText("could not be evaluated").count(), 0);
});

test("the log and the State view collapse workflow bookkeeping", async () => {
  await ui.ask("/v1/processes/expiry", { key: "task", begins: "Held" }, "PUT");
  const events = Array.from({ length: 150 }, (_, i) => ({
    stream: `expiry-${i}`,
    type: "expiry.Begun",
    data: { after: 1 },
  }));
  await ui.ask("/v1/append", { events });
  const page = await ui.open("#/log");
  const list = page.getByRole("list", { name: "Events, newest first" });
  await list.getByRole("link", { name: "Claimed" }).waitFor(); // from the second page
  await ui.append("expiry-1", "expiry.Waiting", { id: "a" });
  await ui.append("expiry-1", "expiry.Failed", { step: "Pay", failure: "no money" });
  await list.getByRole("link", { name: "expiry.Failed" }).waitFor();
  assert.equal(await list.getByRole("link", { name: "expiry.Begun" }).count(), 0);
  await list.getByRole("button", { name: "151 workflow events" }).click();
  await list.getByRole("link", { name: "expiry.Waiting" }).waitFor();

  await page.getByRole("link", { name: "State", exact: true }).click();
  await page.getByRole("link", { name: "other.task-1" }).waitFor();
  assert.equal(await page.getByRole("link", { name: "expiry-1" }).count(), 0);
  await page.getByRole("link", { name: "Streams of workflow expiry" }).click();
  await page.getByRole("link", { name: "expiry-0" }).waitFor();
});
