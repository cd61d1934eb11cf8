import assert from "node:assert/strict";
import { test } from "node:test";
import { aggregate, Cairn, Erased, type Recorded, Unavailable } from "cairn-events";
import { erased, given, startCairn } from "cairn-events/testing";

const collector = { begin: [] as Recorded[], fold: (seen: Recorded[], event: Recorded) => [...seen, event] };
const report = (seen: Recorded[]) =>
  seen.map(({ type, position, version, data }) => ({ type, data: [position, version, data] }));

test("given selects and records events as a cluster does", async () => {
  const decider = { ...collector, streams: ["a-1"], query: { category: "b", items: [{ tags: ["seat:1"] }] } };
  await given(decider, [
    { type: "InStream", data: new Date(0) },
    { type: "Untagged", stream: "b-1" },
    { type: "OtherCategory", stream: "c-1", tags: ["seat:1"] },
    erased({ type: "Tagged", stream: "b-1", tags: ["seat:1"], data: "Ada" }),
  ])
    .when(report)
    .thenEvents([
      { type: "InStream", stream: "a-1", data: [1, 1, "1970-01-01T00:00:00.000Z"] },
      { type: "Tagged", data: [4, 2, null] },
    ]);
  await given({ ...collector, failOnErased: true }, [erased({ type: "A" })])
    .when(report)
    .thenThrows(Erased);
});

test("a scenario fails on a different result, and on an impure decider", async () => {
  const scenario = given(collector, []).when(() => [{ type: "A", data: 1 }]);
  for (const wrong of [[], [{ type: "A" }], [{ type: "B", data: 1 }], [{ type: "A", data: 1, tags: ["t"] }]])
    await assert.rejects(scenario.thenEvents(wrong), assert.AssertionError);
  await assert.rejects(scenario.thenThrows(Error), assert.AssertionError);
  let calls = 0;
  await assert.rejects(
    given(collector, [])
      .when(() => [{ type: "A", data: ++calls }])
      .thenEvents([{ type: "A", data: 1 }]),
    /second run/,
  );
});

test("startCairn ignores CAIRN_NODE, stops its node, and explains a missing binary", async (t) => {
  const environment = process.env;
  t.after(() => {
    process.env = environment;
  });
  process.env = { ...environment, CAIRN_NODE: "not an address" };
  await using cairn = await startCairn();
  assert.equal((await cairn.append("a-1", { type: "A" })).version, 1);
  await cairn.stop();
  await assert.rejects(new Cairn({ nodes: cairn.url, retryFor: 0 }).position(), Unavailable);
  process.env["CAIRN_BIN"] = environment["CAIRN_BIN"]?.replace(/\/cairn$/, ""); // CAIRN_BIN may also be a directory
  await (await startCairn()).stop();
  process.env["CAIRN_BIN"] = "./missing";
  await assert.rejects(startCairn(), /CAIRN_BIN/);
});

test("given rejects what decide rejects", async () => {
  for (const query of [[{ type: ["A"] }], [{ tags: "a:b" }], { tags: "a:b" }])
    assert.throws(() => given({ ...collector, query: query as never }, []), /query/);
  const empty = given({ ...collector, query: [{ tags: ["t"] }] }, []);
  await assert.rejects(empty.when(() => [{ type: "A" }]).thenThrows(Error), /no stream/);
  await assert.rejects(empty.when(() => undefined as never).thenThrows(Error), /must return an array/);
  await assert.rejects(empty.when(() => [{ type: "A", stream: "a-1", tags: [""] }]).thenThrows(Error), /tags/);
});

test("only an error of the command satisfies thenThrows", async () => {
  const refuse = async () => assert.fail("refused");
  const event = { type: "A", id: "a" };
  await given(collector, [event])
    .when(refuse)
    .thenThrows(/refused/);
  const invalid = [
    [given({ begin: () => 0, fold: () => assert.fail("broken fold") }, [event]), /broken fold/],
    [given(aggregate({ begin: URLSearchParams, fold: (state) => state }), []), /clone is required/],
    [given(collector, [event, event]), /two given events/],
    [given(collector, [{ type: "" }]), /type:/],
  ] as const;
  for (const [history, message] of invalid) await assert.rejects(history.when(refuse).thenThrows(Error), message);
});

test("a clone that loses a marker does not change the decision", async () => {
  const open = {};
  const account = aggregate({ begin: () => [open], fold: (state) => state, clone: (state) => structuredClone(state) });
  const scenario = given(account, []).when(([status]) => (status === open ? [] : [{ type: "Reopened" }]));
  await scenario.thenEvents([]);
});
