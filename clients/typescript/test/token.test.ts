// Token rotation through a callback.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Cairn, Unauthenticated } from "cairn-events";
import { FaultyNodes } from "./faulty.js";

let faulty: FaultyNodes;
before(async () => {
  faulty = await FaultyNodes.start();
});
after(() => faulty.stop());

const ask = (request: object): Promise<string> => faulty.ask("/do", JSON.stringify({ request }));
const revoke = (name: string): Promise<string> => ask({ method: "DELETE", path: `/v1/tokens/${name}` });

async function create(name: string): Promise<string> {
  return JSON.parse(await ask({ method: "POST", path: "/v1/tokens", body: { name, read: ["*"], append: ["*"] } }))
    .token;
}

test("a subscription continues after its token is rotated", { timeout: 120_000 }, async () => {
  const options = await faulty.begin('{"secure":true}');
  let token = await create("t0");
  const cairn = new Cairn({ ...options, token: async () => `${token}\n` });
  let ended = (): void => undefined;
  const following: AsyncIterator<{ by?: string }> = cairn.follow({ category: "a", interrupted: () => ended() });
  await cairn.append("a-1", { type: "A" });
  assert.equal((await following.next()).value?.by, "t0");
  for (const n of [1, 2]) {
    const next = following.next();
    const interrupted = new Promise<void>((resolve) => {
      ended = resolve;
    });
    token = await create(`t${n}`);
    await revoke(`t${n - 1}`);
    await Promise.race([interrupted, next]);
    await cairn.append("a-1", { type: "A" });
    assert.equal((await next).value?.by, `t${n}`);
  }
  await following.return?.();
});

test("appends abandon a shared connection whose token was revoked", { timeout: 120_000 }, async () => {
  const options = await faulty.begin('{"secure":true}');
  let token = await create("old");
  let asked = 0;
  const cairn = new Cairn({
    ...options,
    token: () => {
      asked++;
      return token;
    },
  });
  const streams = Array.from({ length: 32 }, (_, n) => `a-${n}`);
  const appendMany = () => Promise.all(streams.map((stream) => cairn.append(stream, { type: "A" })));
  // The callback is no longer called once all appends use the shared connection.
  do {
    asked = 0;
    await appendMany();
  } while (asked > 0);
  token = await create("new");
  await revoke("old");
  await appendMany();
  for (const stream of streams) {
    let by: string | undefined;
    for await (const event of cairn.read(stream)) by = event.by;
    assert.equal(by, "new");
  }
});

test("a token callback that fails, returns an invalid token or hangs fails the call", {
  timeout: 120_000,
}, async () => {
  const options = await faulty.begin('{"secure":true}');
  const append = (token: () => string | Promise<string>, signal?: AbortSignal) =>
    new Cairn({ ...options, token }).append("a-1", { type: "A" }, signal && { signal });
  const cause = new Error("no such file");
  await assert.rejects(
    append(() => Promise.reject(cause)),
    (error) => error instanceof Unauthenticated && error.cause === cause && /no such file/.test(error.message),
  );
  await assert.rejects(
    append(() => "cairn_1_unknown"),
    /the token is not valid/,
  );
  await assert.rejects(
    append(() => new Promise(() => undefined), AbortSignal.timeout(10)),
    { name: "TimeoutError" },
  );
});
