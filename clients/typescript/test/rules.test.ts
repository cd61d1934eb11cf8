// The in-memory test kit must accept exactly the events that a real node accepts.
import assert from "node:assert/strict";
import { test } from "node:test";
import { inspect } from "node:util";
import { type Cairn, type NewEvent, Problem } from "cairn-events";
import { given, startCairn } from "cairn-events/testing";
import { seeded } from "./random.js";

const text = (length: number) => "x".repeat(length);
const names = (count: number) => Array.from({ length: count }, (_, i) => `n${i}`);
const nested = (depth: number): unknown => (depth === 0 ? 1 : [nested(depth - 1)]);
const traceparent = `00-${"a".repeat(32)}-${"b".repeat(16)}-01`;
const strings = ["", "a", "old", "$a", "..", "a\n", "\u0085", "\ud800", "😀", "é".repeat(128), "é".repeat(129), 7, []];
const values: Record<string, unknown[]> = {
  stream: [...strings, text(512), text(513)],
  type: [...strings, undefined, null],
  id: strings,
  correlation_id: [...strings, null],
  causation_id: strings,
  compensates: strings,
  origin: strings,
  tags: [...strings.map((tag) => [tag]), "a", null, [], ["a", "a"], names(32), names(33)],
  data: [null, 2n ** 70n, "\ud800", { "\udc00": 1 }, ...[125, 126, 127, 128].map(nested)],
  meta: [null, {}, [], "a", { a: text(65_528) }, { a: text(65_529) }],
  content_type: ["", "application/json", "image/png"],
  data_base64: ["", "YQ==", "YQ", "YR==", "Y\nQ==", "-_-_"],
  traceparent: ["", "a", traceparent, traceparent.replaceAll("a", "0"), traceparent.toUpperCase()],
  tracestate: ["", text(512), text(513)],
  schema: [0, -1, 1.5, "1", 2 ** 32 - 1],
  erased: [true, false, 1],
  before_schemas: [true, false],
  history: [true, false, 1],
  position: [1],
  metadata: [{}],
};
const variants = Object.entries(values).flatMap(([field, all]) => all.map((value) => ({ [field]: value })));

let streams = 0;

/** Runs one decision in the kit and on the node, and reports whether both accepted it. */
async function compare(cairn: Cairn, fields: object[], selection: object = {}): Promise<boolean> {
  const stream = `s-${++streams}`;
  const history = [{ type: "T", id: "old" }];
  const events = fields.map((one): NewEvent => ({ type: "T", ...one }));
  const model = { streams: [stream], begin: () => 0, fold: () => 0, ...selection };
  const errorOf = (run: () => Promise<unknown>) =>
    Promise.resolve()
      .then(run)
      .then(
        () => undefined,
        (error) => error,
      );
  await cairn.append(stream, history);
  const node = await errorOf(() => cairn.decide({ ...model, decide: () => events }));
  const kit = await errorOf(() =>
    given(model, history)
      .when(() => events)
      .thenEvents(events),
  );
  if (node && !(node instanceof Problem)) throw node;
  assert.equal(!kit, !node, `kit: ${kit}; node: ${node}; ${inspect([fields, selection], { maxStringLength: 40 })}`);
  return !node;
}

test("the kit and a node agree on each field and limit", async () => {
  await using cairn = await startCairn();
  for (const variant of variants) {
    await compare(cairn, [variant]);
    if ("data_base64" in variant) await compare(cairn, [{ ...variant, content_type: "image/png" }]);
    if ("tracestate" in variant) await compare(cairn, [{ ...variant, traceparent }]);
  }
  const pairs = [
    { id: "a" },
    { id: "old" },
    { id: "old", data: 1 },
    { compensates: "a" },
    { id: "b", compensates: "b" },
  ];
  for (const first of pairs)
    for (const rest of [[], ...pairs.map((one) => [one])]) await compare(cairn, [first, ...rest]);
  for (const over of [0, 1]) {
    const half = { stream: "b", data: text(2 ** 20 - 40 + over) };
    for (const events of [[{ data: text(2 ** 20 - 2 + over) }], [half, half], Array(10_000 + over).fill({})])
      assert.equal(await compare(cairn, events), over === 0);
  }
});

test("the kit and a node agree on random appends", async (t) => {
  await using cairn = await startCairn();
  const random = seeded(t);
  const usable = variants.filter((variant) => !("stream" in variant)); // other streams would keep IDs between rounds
  const event = () => ({ ...usable[random(usable.length)], ...usable[random(usable.length)] });
  const verdicts = new Set<boolean>();
  for (let i = 0; i < 200; i++) verdicts.add(await compare(cairn, Array.from({ length: 1 + random(2) }, event)));
  assert.equal(verdicts.size, 2);
});

test("the kit and a node agree on queries", async () => {
  await using cairn = await startCairn();
  const queries = [...strings, "a-1"].flatMap((name) => [
    [{ types: [name] }],
    [{ tags: [name] }],
    { category: name },
    { streams: [name] },
    { category: "a", streams: [name] },
  ]);
  for (const n of [32, 33, 255, 256]) queries.push([{ types: names(n) }], [{ tags: names(n) }]);
  for (const query of queries) await compare(cairn, [{}], { query });
});
