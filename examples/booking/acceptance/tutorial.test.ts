import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { Cairn } from "cairn-events";
import { send, startService, until } from "./service.js";

const page = readFileSync("../../docs/web-app.md", "utf8");

test("the tutorial's excerpts are identical to the source", () => {
  const excerpts = [...page.matchAll(/```(?:ts|yaml)\n(.*?)\n(.*?)```/gs)];
  assert(excerpts.length > 0);
  for (const [, comment = "", code = ""] of excerpts) {
    const file = comment.replace(/^(\/\/|#) /, "");
    assert(`\n${readFileSync(file, "utf8")}`.includes(`\n${code}`), `${file} does not contain:\n${code}`);
  }
});

test("the tutorial's commands print what it shows", async (t) => {
  const service = await startService(t);
  const masked = (text: string) => text.replace(/"erasure":"[^"]+"/g, "erasure");
  // scripts/booking.sh has already performed the setup, which is the block with npm commands.
  const blocks = [...page.matchAll(/```sh\n(.*?)```\n(?:\n```text\n(.*?)```)?/gs)].filter(
    ([text]) => !/^npm /m.test(text),
  );
  assert(blocks.length > 0);
  for (const [, commands = "", shown] of blocks) {
    const script = commands.replaceAll("127.0.0.1:3000", service);
    const printed = execFileSync("bash", ["-ec", script], { encoding: "utf8" });
    if (shown) assert.equal(masked(printed), masked(shown));
  }
});

test("an erasure removes the row and the timer, and frees the slot", async (t) => {
  const service = await startService(t);
  using cairn = new Cairn();
  const hasTimer = async () => JSON.stringify(await cairn.timers().toArray()).includes("booking-cleo");
  const details = { patient: "9", name: "Cleo", slot: `${new Date().getUTCFullYear() + 2}-01-01T09:00Z` };
  assert.equal((await send("PUT", `${service}/bookings/cleo`, details)).status, 201);
  await until("the timer is set", hasTimer);

  assert.equal((await send("DELETE", `${service}/patients/9`)).status, 202);
  await until("the timer is gone", async () => !(await hasTimer()));
  await until("the row is gone", async () => (await send("GET", `${service}/bookings/cleo`)).status === 404);
  assert.equal((await send("PUT", `${service}/bookings/cleo`, details)).status, 410);
  assert.equal((await send("PUT", `${service}/bookings/dan`, { ...details, patient: "10", name: "Dan" })).status, 201);
});

test("invalid input is rejected", async (t) => {
  const url = `${await startService(t)}/bookings/invalid`;
  const valid = { patient: "11", name: "Eve", slot: "2035-03-02T09:00Z" };
  const slots = ["2035-02-30T09:00Z", "2035-03-02T09:30Z", "2035-03-02T10:00+01:00", "soon", 9];
  for (const change of [{ patient: "a b" }, { name: "" }, ...slots.map((slot) => ({ slot }))]) {
    assert.equal((await send("PUT", url, { ...valid, ...change })).status, 400, JSON.stringify(change));
  }
  assert.equal((await send("POST", `${url}/moves`, valid)).status, 400);
  assert.equal((await send("GET", url)).status, 404);
});
