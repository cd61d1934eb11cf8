// Tests failure classes, workflow definitions, worker callbacks and inherited tags.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Cairn, Failure, type Process, ProcessTest } from "cairn-events";
import { FaultyNodes } from "./faulty.js";

const order = { key: "order", begins: "OrderPlaced" };
const placed = { type: "OrderPlaced", tags: ["customer:1", "order:7"] };

class PaymentFailure extends Failure {}
class SoldOut extends Failure {}
class CardDeclined extends PaymentFailure {
  advice(): string {
    return `${this.message}: send an invoice`;
  }
}

/** Returns the error that the workflow catches in each replay. */
async function caught(failure: Failure): Promise<unknown[]> {
  const all: unknown[] = [];
  const run = async (p: Process) => {
    await p.do("Charged", () => Promise.reject(failure)).catch((error) => error instanceof Failure && all.push(error));
    await p.sleep("1h");
  };
  using orders = new ProcessTest("fulfil", run, order);
  await orders.append(placed);
  await orders.advance("1h");
  assert.ok(all.length > 1);
  return all;
}

test("a failure keeps its class and its message", async () => {
  // The second failure has the format that a Python worker stores.
  for (const failure of [
    new CardDeclined("no\nfunds"),
    new Failure("no\nfunds [class a.CardDeclined, a.PaymentFailure]"),
  ])
    for (const got of await caught(failure)) {
      assert.deepEqual([got instanceof SoldOut, got instanceof PaymentFailure], [false, true]);
      assert.ok(got instanceof CardDeclined);
      assert.equal(got.advice(), "no\nfunds: send an invoice");
    }
  for (const got of await caught(new Failure("no")))
    assert.deepEqual([got instanceof SoldOut, `${got}`], [false, "Error: no"]);
  for (const other of [null, undefined, "no", new Error("no"), new SoldOut("no")])
    assert.ok(!((other as object) instanceof CardDeclined));
});

test("a warning names the fields that a failure loses", async (t) => {
  const warn = t.mock.method(console, "warn", () => undefined);
  await caught(Object.assign(new SoldOut("no tea"), { item: "tea" }));
  assert.match(warn.mock.calls[0]?.arguments[0], /threw SoldOut.* not item$/);
});

let faulty: FaultyNodes;
before(async () => {
  faulty = await FaultyNodes.start();
});
after(() => faulty.stop());

test("an event between the definition and the first worker begins a process", { timeout: 60_000 }, async () => {
  const cairn = new Cairn(await faulty.begin("{}"));
  await cairn.defineProcess("fulfil", order);
  await cairn.append("order-7", placed);
  const stop = new AbortController();
  const run = async (p: Process) => stop.abort(new Error(`begun by ${p.begun.stream}`));
  await assert.rejects(cairn.process("fulfil", run, { ...order, signal: stop.signal }), /begun by order-7/);
});

test("work throws the exception of its failed callback", { timeout: 60_000 }, async () => {
  const cairn = new Cairn(await faulty.begin("{}"));
  await cairn.defineGroup("mailer", { match: { category: "order" } });
  await cairn.append("order-7", placed);
  const failed = () => assert.fail("no logger");
  await assert.rejects(
    cairn.work("mailer", () => Promise.reject(new Error("no address")), { failed }),
    /no logger/,
  );
});

for (const inheritTags of [false, true])
  test(`an erasure by tag covers a handler's events only with inheritTags: ${inheritTags}`, {
    timeout: 60_000,
  }, async () => {
    const cairn = new Cairn(await faulty.begin('{"faults": [{"on": "append", "do": "cut", "skip": 1, "times": 1}]}'));
    await cairn.defineGroup("mailer", { match: { category: "order" } });
    await cairn.append(
      "order-7",
      [0, 1, 2].map((data) => ({ ...placed, data })),
    );
    const stop = new AbortController();
    const mail = { stream: "mail", type: "MailSent", data: "Ann", tags: ["mail:1", "order:7"] };
    const timers = [{ when: "24h", events: mail }];
    const working = cairn.work(
      "mailer",
      async ({ data }, delivery) => {
        const settles = [delivery];
        if (data === 0) return { ...mail, id: "sent" };
        if (data === 1) return void (await cairn.append("mail", mail, { key: "second", settles, timers }));
        await cairn.decide({ streams: ["mail"], begin: 0, fold: (n) => n, decide: () => [mail], settles });
        return stop.abort(new Error("enough"));
      },
      { inheritTags, signal: stop.signal },
    );
    await assert.rejects(working, /enough/);
    await cairn.request("POST", "/v1/erasures", { tag: "customer:1", reason: "asked for" });
    const got = (await cairn.read("mail").toArray()).map(({ tags = [], erased = false }) => [[...tags].sort(), erased]);
    const want = [inheritTags ? ["customer:1", ...mail.tags] : mail.tags, inheritTags];
    assert.deepEqual(got, [want, want, want]);
    const [, timer] = await cairn.read("$timers").toArray();
    assert.equal(timer?.erased ?? false, inheritTags);
  });
