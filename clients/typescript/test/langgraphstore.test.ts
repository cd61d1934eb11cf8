// Tests CairnStore, with LangGraph's InMemoryStore as the reference.
import assert from "node:assert/strict";
import { after, before, beforeEach, test } from "node:test";
import { MessagesAnnotation, START, StateGraph } from "@langchain/langgraph";
import { InMemoryStore, type Item } from "@langchain/langgraph-checkpoint";
import { Cairn, CairnError } from "cairn-events";
import { CairnSaver, CairnStore } from "cairn-events/langgraph";
import { FaultyNodes } from "./faulty.js";

let faulty: FaultyNodes;
before(async () => {
  faulty = await FaultyNodes.start();
});
after(() => faulty.stop());

let cairn: Cairn;
let store: CairnStore;
beforeEach(async () => {
  cairn = new Cairn(await faulty.begin("{}"));
  store = new CairnStore(cairn, { tags: (namespace) => [`customer:${namespace.at(-1)}`] });
});

const [ann, bob] = [
  ["customers", "1"],
  ["customers", "2"],
];
const erase = () => cairn.request("POST", "/v1/erasures", { tag: "customer:1", reason: "a test" });
const keys = (items: Item[]) => items.map(({ key }) => key).join("");
const contents = (items: (Item | null)[]) =>
  items.flatMap((item) => (item ? [JSON.stringify([item.namespace, item.key, item.value])] : [])).sort();

test("a query is ignored, with one warning", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  await store.put(ann, "a", { text: "window" });
  for (const query of ["food", "drinks"]) assert.equal(keys(await store.search(ann, { query })), "a");
  assert.equal(warn.mock.calls.filter((call) => /ignores its query/.test(String(call.arguments[0]))).length, 1);
});

test("filters compare strings and dates, and follow paths, as in LangGraph's SQLite store", async () => {
  await store.put(ann, "a", { day: "2026-01-31", at: new Date(1_000), name: "\uff21", address: { zip: "9" } });
  await store.put(ann, "b", { day: "2026-02-01", at: new Date(2_000), name: "😀", address: { zip: "10" } });
  await store.put(ann, "c", { day: 7, name: "Infinity", "address.zip": 1 });
  for (const [filter, wanted] of [
    [{ day: { $gte: "2026-02-01" } }, "b"],
    [{ day: { $lt: "2026-02-01" } }, "a"],
    [{ at: { $gt: new Date(1_000) } }, "b"],
    [{ at: new Date(1_000) }, "a"],
    [{ name: { $lte: "\uff21" } }, "ca"],
    [{ "address.zip": { $gt: "9" } }, "b"],
    [{ "address.zip": 1 }, "c"],
  ] as const)
    assert.equal(keys(await store.search(ann, { filter })), wanted, JSON.stringify(filter));
});

test("the store matches InMemoryStore under random operations", async () => {
  const deep = [..."abcdefgh"];
  const namespaces = [["a"], ["a", "b"], ["ab"], ["a", "b", "c"], ["b", "é b"], [...deep, "i"], [...deep, "j"]];
  const filters = [
    1,
    { $gt: 1 },
    { $gte: 1, $lt: 3 },
    { $lte: "1" },
    { $ne: 2 },
    { $eq: 2 },
    { $in: [0, 3] },
    { $nin: [0, 3] },
  ];
  const model = new InMemoryStore();
  let seed = 1;
  const pick = <T>(all: T[]) => {
    seed = (seed * 48_271) % 2_147_483_647;
    return all[seed % all.length] as T;
  };
  for (let round = 0; round < 70; round++) {
    const [namespace, key, n] = [pick(namespaces), pick(["b", "", "k/é"]), pick([0, 1, 2, 3, 4])];
    const [prefix, filter] = [pick(namespaces).slice(0, pick([0, 1, 2, 9])), round % 3 ? { n: pick(filters) } : {}];
    const seen = [];
    for (const one of [model, store]) {
      await (n === 4 ? one.delete(namespace, key) : one.put(namespace, key, { n }));
      seen.push([contents([await one.get(namespace, key)]), contents(await one.search(prefix, { filter, limit: 99 }))]);
    }
    assert.deepEqual(seen[1], seen[0]);
  }
  // InMemoryStore also lists empty namespaces and sorts by locale, so fill all namespaces and ignore the order.
  for (const namespace of namespaces) for (const one of [model, store]) await one.put(namespace, "last", {});
  for (const wish of [
    {},
    { prefix: ["a"] },
    { prefix: ["*", "b"] },
    { suffix: ["b", "*"] },
    { prefix: ["a"], suffix: ["c"] },
    { maxDepth: 2 },
  ])
    assert.deepEqual((await store.listNamespaces(wish)).sort(), (await model.listNamespaces(wish)).sort());
  assert.deepEqual(await store.listNamespaces({ limit: 2, offset: 1 }), [
    ["a", "b"],
    ["a", "b", "c"],
  ]);
});

test("search returns recent items first, with their timestamps, and applies nested filters", async () => {
  for (const [n, key] of [..."abca"].entries()) await store.put(ann, key, { of: { n, more: true }, list: [1, n] });
  assert.deepEqual(
    [keys(await store.search(ann, { limit: 2 })), keys(await store.search(ann, { offset: 2 }))],
    ["ac", "b"],
  );
  const times = (await cairn.read({ category: "store" }).toArray()).map(({ time }) => new Date(time));
  const a = await store.get(ann, "a");
  assert.deepEqual([a?.createdAt, a?.updatedAt], [times[0], times[3]]);
  for (const [filter, found] of [
    [{ of: { n: 1 } }, "b"],
    [{ list: [1, 2] }, "c"],
    [{ no: null }, "acb"],
    [{ no: { $lt: 1 } }, ""],
  ] as const)
    assert.equal(keys(await store.search(ann, { filter })), found);
  await assert.rejects(store.search(ann, { filter: { of: { $like: 1 } } }), /unsupported filter operator \$like/);
});

test("an erased namespace is empty and rejects writes until deleteErased", async () => {
  await store.put(ann, "ann@example.org", { name: "Ann" });
  await new CairnStore(cairn).put(ann, "likes", { Ann: "tea" }); // inherits the namespace's tags
  await store.put(bob, "name", { name: "Bob" });
  await erase();
  assert.doesNotMatch(JSON.stringify(await cairn.read({ category: "store" }).toArray()), /ann/i);
  assert.deepEqual(
    [await store.get(ann, "likes"), await store.search(ann), await store.listNamespaces()],
    [null, [], [bob]],
  );
  for (const key of ["likes", "new"])
    await assert.rejects(store.put(ann, key, { name: "Ann" }), /were erased. To use it again, call deleteErased/);
  await store.put(bob, "likes", { drink: "milk" });
  for (const namespace of [ann, bob]) await store.deleteErased(namespace);
  await store.put(ann, "likes", { drink: "water" });
  assert.equal((await store.search([])).length, 3);
});

test("a run whose thread was erased cannot store a namespace's first item", async () => {
  const graph = new StateGraph(MessagesAnnotation)
    .addNode("remember", async ({ messages: [message] }, config) => {
      if (message?.text === "I am Ann") await erase();
      await config.store?.put(ann, "said", { text: message?.text });
      return {};
    })
    .addEdge(START, "remember")
    .compile({ checkpointer: new CairnSaver(cairn), store });
  const say = (thread_id: string, content: string) =>
    graph.invoke(
      { messages: [{ role: "user", content }] },
      { configurable: { thread_id, tags: ["customer:1"] }, durability: "sync" },
    );
  await assert.rejects(say("1", "I am Ann"), CairnError);
  assert.deepEqual(await store.search(ann), []);
  await say("2", "I am back");
  assert.deepEqual((await store.get(ann, "said"))?.value, { text: "I am back" });
});

test("an erasure between the read and the append is detected", async () => {
  await store.put(ann, "name", { name: "Ann" });
  const append = cairn.append.bind(cairn);
  cairn.append = async (...given: unknown[]) => {
    cairn.append = append;
    await erase();
    return append(...(given as Parameters<Cairn["append"]>));
  };
  await assert.rejects(store.put(ann, "again", { name: "Ann" }), { code: "namespace-erased" });
  assert.deepEqual(await store.search(ann), []);
});

test("the store needs permissions only for its own streams", async () => {
  const rights = { name: "agents", read: ["store-*"], append: ["store-*"], delete: ["store-*"] };
  const limited = new CairnStore(new Cairn(await faulty.begin(JSON.stringify({ secure: true, rights }))), {
    tags: () => ["customer:1"],
  });
  for (const namespace of [ann, bob]) await limited.put(namespace, "name", {});
  await limited.delete(bob, "name");
  assert.deepEqual(await limited.listNamespaces(), [ann]);
});
