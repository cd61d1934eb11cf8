// Support tasks in a clinic's data, where an incomplete answer could be mistaken for a complete one.
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { test } from "node:test";
import { begin } from "./node.js";

const ui = await begin();

/** @param {import("playwright-core").Page} page @param {string} text */
const sees = (page, text) => page.getByText(text).first().waitFor();

test("a parked workflow is never shown as running, and its failing step has a name", async () => {
  const definition = { begins: "Referred", hears: [] };
  await ui.ask("/v1/processes/admit", { key: "visit", ...definition }, "PUT");
  // These are the reasons that Go and TypeScript send, that Python sends, and an error outside any step.
  for (const [n, reason, step] of [
    [1, "BedReserved: the ward is full", "BedReserved"],
    [2, "StepError: InsurerAsked: TimeoutError: no reply", "InsurerAsked"],
    [3, "KeyError: 'ward'", "The next step"],
  ]) {
    const position = await ui.append(`visit-${n}`, "Referred", {}, { tags: [`visit:${n}`] });
    const [{ fence }] = (await ui.ask("/v1/groups/admit/lease", { wait: "20s" })).deliveries;
    await ui.ask("/v1/processes/admit/report", {
      ...definition,
      worker: "w",
      position,
      fence,
      attempt: 1,
      did: { type: "Triaged", n: 0, data: {} },
    });
    await ui.ask("/v1/groups/admit/settle", { results: [{ position, fence, result: "park", reason }] });
    await ui.ask(`/v1/projections/admit/rows/admit-${n}`);
    const page = await ui.open(`#/stream/visit-${n}`);
    await sees(page, `parked needs intervention: ${reason}`);
    await page.getByRole("link", { name: `admit-${n}` }).click();
    await sees(page, `${step} parked`);
    await page.getByRole("link", { name: "Merged data" }).click();
    await sees(page, `admit-${n} in admit parked`);
    await page.close();
  }
  const page = await ui.open();
  await page.route(/\/parked/, (route) => route.fulfill({ status: 403, json: {} }));
  await page.goto(`${ui.node}/ui/#/stream/visit-1`);
  await sees(page, "has not finished. It may be parked");
});

test("a row's history states which events it omits", async () => {
  const when = { Dosed: "{'mg': state.mg + event.data.mg}" };
  await ui.ask("/v1/projections/doses", { match: { types: ["Dosed"] }, init: { mg: 0 }, when }, "PUT");
  for (let i = 0; i < 12; i++) await ui.append("chart-1", "Dosed", { mg: 5 });
  await ui.append("chart-1", "AllergyNoted", {});
  await ui.append("chart-2", "Dosed", { mg: 5 });
  const stopped = await ui.append("chart-2", "Dosed", {});
  await ui.ask("/v1/projections/doses/rows/chart-1");
  const page = await ui.open("#/row/doses/chart-1");
  await sees(page, "Showing the newest 10 of 12 events. Only events that doses applied to this row are listed.");
  await page.getByRole("button", { name: "All 12 events" }).click();
  await page.getByText("Showing the newest").waitFor({ state: "hidden" });
  await page.locator(".past-of").getByRole("link", { name: "chart-1" }).click();
  await sees(page, "AllergyNoted");
  await page.goto(`${ui.node}/ui/#/row/doses/chart-2`);
  await sees(page, `The row stopped at event ${stopped}`);
});

test("a filtered log has a count, exact sums and a CSV file without formulas", async () => {
  const bill = { type: "Billed", data: { fee: { amount: 0.1 } } };
  for (const stream of ["bill-1", "bill-2", "bill-3"])
    await ui.ask(`/v1/streams/${stream}/events`, Array(600).fill(bill));
  await ui.cairn("delete", "bill-3", "--yes");
  await ui.append("bill-1", "Waived", bill.data);
  await ui.append("bill-4", "Billed", bill.data);
  await ui.ask("/v1/erasures", { stream: "bill-4", reason: "request 7" });
  const page = await ui.open("#/log?type=Billed");
  await sees(page, "1,201 matching events");
  await ui.append("@bill", "Billed", { fee: { amount: -0.3 }, note: '=SUM(1,"2")', "x;=1": "+47 555" });
  await sees(page, "1,202 matching events");
  await page.getByRole("link", { name: "Table, sums and CSV" }).click();
  await page.getByRole("row", { name: "Sum of all 1,202 119.70" }).waitFor();
  await sees(page, "Sums exclude 1 event with erased or binary data.");
  const [download] = await Promise.all([
    page.waitForEvent("download"),
    page.getByRole("button", { name: "CSV" }).click(),
  ]);
  const [head = "", ...lines] = (await readFile(await download.path(), "utf8")).trim().split("\n");
  assert.match(head, /^position,time \(.+\),stream,type,data.fee.amount,data.note,data.x;'=1,tags,by$/);
  assert.match(lines[0] ?? "", /,'@bill,Billed,-0.3,"'=SUM\(1,""2""\)",'\+47 555,,$/);
  assert.equal(lines.length, 1202);
});

test("search finds the start of a name or ID in any letter case", async () => {
  const ids = [...Array.from({ length: 200 }, (_, i) => `Mc${i}`), "McÅrd77", "mcård78"];
  const events = ids.map((id) => ({ stream: `LabTest-${id}`, type: "Sampled", tags: [`kin:${id}`, `patient:${id}`] }));
  await ui.ask("/v1/append", { events });
  const page = await ui.open();
  const [streams, tags] = [
    ["Stream LabTest-McÅrd77", "Stream LabTest-mcård78"],
    ["Tag patient:McÅrd77", "Tag patient:mcård78"],
  ];
  const wanted = { "labtest-mcår": streams, "PATIENT:MCÅ": tags, mcÅRD7: [...streams, ...tags] };
  for (const [typed, names] of Object.entries(wanted)) {
    await page.getByRole("combobox", { name: "Find anything" }).fill(typed);
    await sees(page, `Search the data for ${typed}`);
    const options = await page.getByRole("listbox", { name: "Suggestions" }).getByRole("option").allInnerTexts();
    for (const name of names) assert(options.includes(name), `${typed} finds only ${options}`);
  }
  await page.keyboard.press("Escape");
  await page.goto(`${ui.node}/ui/#/log?tag=patient:MCÅ`);
  await page.getByRole("link", { name: "tag:patient:McÅrd77" }).click();
  await sees(page, "1 matching event");
});

test("search tries lower case if the token may list only its own streams", async () => {
  await ui.append("ward-east", "Opened", {});
  const page = await ui.open();
  await page.route(
    ({ pathname, searchParams }) => pathname === "/v1/streams" && !searchParams.get("prefix")?.startsWith("ward-e"),
    (route) => route.fulfill({ status: 403, json: {} }),
  );
  await page.getByRole("combobox", { name: "Find anything" }).fill("Ward-E");
  await sees(page, "Search the data for Ward-E");
  const options = await page.getByRole("listbox", { name: "Suggestions" }).getByRole("option").allInnerTexts();
  assert(options.includes("Stream ward-east"), String(options));
});
