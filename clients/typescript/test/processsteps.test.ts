// Deciding steps, positions and deadlines of processes.
import assert from "node:assert/strict";
import { test } from "node:test";
import { type Process, ProcessTest } from "cairn-events";

const hold = { key: "hold", begins: "Placed", hears: ["Paid", "Viewed"] };
const placed = { type: "Placed", stream: "hold-7", tags: ["hold:7"] };
const expire = (last: string) => (last === "Placed" ? [{ type: "Expired" }] : []);
const types = (kit: ProcessTest) => kit.events("hold-7").map(({ type }) => type);

test("a deciding step commits only on the state that it read", async (t) => {
  for (const [paidIn, want] of Object.entries({ "hold-7": "Paid", "hold-8": "Expired" })) {
    const decide = async (last: string) => {
      if (last === "Placed") await kit.append({ type: "Paid", stream: paidIn });
      return expire(last);
    };
    const run = (p: Process) =>
      p.decide("Checked", { streams: ["hold-7"], begin: "", fold: (_: string, { type }) => type, decide });
    const kit: ProcessTest = new ProcessTest("expire", run, hold);
    t.after(() => kit.close());
    await kit.append(placed);
    assert.deepEqual(types(kit), ["Placed", want]);
    assert.equal(kit.events("expire-7")[1]?.data, want === "Expired");
  }
});

test("a step decides on a row, and the next step's position includes its events", async (t) => {
  const run = async (p: Process) => {
    await p.decide("Checked", { row: { projection: "holds", key: "hold-7" }, decide: expire });
    await p.do("Read", ({ position }) => position);
  };
  const kit = new ProcessTest("expire", run, hold);
  t.after(() => kit.close());
  await kit.setRow("holds", "hold-7", "Placed");
  await kit.append(placed);
  assert.deepEqual(types(kit), ["Placed", "Expired"]);
  assert.equal(kit.events("expire-7")[2]?.data, kit.events("hold-7")[1]?.position);
});

test("a restart does not lose the entries of a Set", async (t) => {
  const run = async (p: Process) => p.begun.type === "Placed" && p.restart({ seen: new Set([1]) });
  const kit = new ProcessTest("expire", run, hold);
  t.after(() => kit.close());
  await assert.rejects(kit.append(placed), /seen: JSON cannot represent a Set/);
});

test("an inserted step moves only a relative deadline", async (t) => {
  const day = 86_400_000;
  for (const [form, absoluteDates, days] of [
    ["text", false, 10],
    ["date", false, 14],
    ["date", true, 10],
    ["duration", true, 14],
  ] as const) {
    const kit = new ProcessTest("expire", (p: Process) => p.wait("Paid"), { ...hold, absoluteDates });
    t.after(() => kit.close());
    await kit.append(placed);
    const start = (await kit.now()).getTime();
    await kit.advance("4d");
    await kit.deploy(async (p: Process) => {
      await p.do("Inserted", () => null);
      const deadline = new Date(p.now().getTime() + 10 * day);
      await p.sleep({ text: deadline.toISOString(), date: deadline, duration: "10d" }[form]);
      await p.do("Reminded", async () => ((await kit.now()).getTime() - start) / day);
      await p.wait("Paid");
    });
    await kit.append({ type: "Viewed", tags: ["hold:7"] });
    await kit.advance("20d");
    assert.equal(kit.events("expire-7").find(({ type }) => type === "Reminded")?.data, days);
  }
});
