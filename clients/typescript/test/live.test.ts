import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Cairn } from "cairn-events";
import { followAnswer, LiveAnswer } from "cairn-events/live";
import { FaultyNodes } from "./faulty.js";

let faulty: FaultyNodes;
before(async () => {
  faulty = await FaultyNodes.start();
});
after(() => faulty.stop());

async function all(texts: AsyncIterable<string>): Promise<string[]> {
  const found = [];
  for await (const text of texts) found.push(text);
  return found;
}

test("readers of an answer start over when another worker takes over", { timeout: 120_000 }, async () => {
  const cairn = new Cairn(await faulty.begin('{"faults":[{"on":"append","do":"cut","times":1}]}'));
  const watched = all(followAnswer(cairn, "7"));
  const dies = new LiveAnswer(cairn, "7");
  const works = new LiveAnswer(cairn, "7");
  dies.write("I think ");
  for await (const _ of followAnswer(cairn, "7")) break;
  works.write("\ud83d");
  works.write("\ude0a Take ");
  for (const piece of ["the ", "train \ud83d", "\ude82", ". \ud83d"]) works.write(piece);
  dies.write("that");
  assert.equal(await dies.end(), "I think that");
  assert.equal(await works.end(), "😊 Take the train 🚂. \ud83d");
  const whole = "😊 Take the train 🚂. \ufffd";
  const seen = await watched;
  assert.deepEqual([seen[0], seen.at(-1)], ["I think ", whole]);
  assert.equal((await all(followAnswer(cairn, "7"))).at(-1), whole);
  const events = await cairn.read("answer-7").toArray();
  assert.ok(events.length <= 6 && events.every((event) => event.correlation_id === undefined));
});

test("readers get the latest attempt, even if an earlier one finishes later", { timeout: 120_000 }, async () => {
  const cairn = new Cairn(await faulty.begin("{}"));
  const write = async (text: string, answer = new LiveAnswer(cairn, "7")) => {
    answer.write(text);
    await answer.end();
  };
  const slow = new LiveAnswer(cairn, "7", { tags: ["customer:1"] });
  slow.write("slow ");
  for await (const _ of followAnswer(cairn, "7")) break;
  await write("first");
  assert.equal((await all(followAnswer(cairn, "7"))).at(-1), "first");
  await write("second");
  assert.equal((await all(followAnswer(cairn, "7"))).at(-1), "second");
  await write("but late", slow);
  assert.equal((await all(followAnswer(cairn, "7"))).at(-1), "second");
  // The number of chunks depends on how much time has passed.
  const tagged = await cairn.read({ tag: "customer:1" }).toArray();
  assert.equal(tagged.map(({ data }) => (data as { text: string }).text).join(""), "slow but late");
  assert.equal(tagged.at(-1)?.type, "AnswerEnded");
});

test("an answer is published at most twice a second", { timeout: 120_000 }, async () => {
  const cairn = new Cairn(await faulty.begin("{}"));
  const answer = new LiveAnswer(cairn, "7");
  const begun = Date.now();
  while (Date.now() - begun < 1_200) {
    answer.write("word ");
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
  await answer.end();
  const most = 2 + (Date.now() - begun) / 500;
  assert.ok((await cairn.read("answer-7").toArray()).length <= most);
});

test("a failure to publish an answer only causes a warning", { timeout: 120_000 }, async (t) => {
  const warn = t.mock.method(console, "warn", () => undefined);
  const cairn = new Cairn({ ...(await faulty.begin('{"secure":true}')), token: "cairn_1_unknown" });
  const answer = new LiveAnswer(cairn, "7");
  answer.write("yes");
  assert.equal(await answer.end(), "yes");
  assert.equal(warn.mock.callCount(), 1);
});
