// A proxy may copy a write that the client never retries, so that write needs an idempotency key too.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { Cairn } from "cairn-events";

test("writes that are not retried have keys", async (t) => {
  const keys = new Set<unknown>();
  const server = createServer((request, response) => {
    const key = request.headers["idempotency-key"];
    if (key) keys.add(key);
    response.writeHead(200, { connection: "close", "content-type": "application/json" }).end("{}");
  }).listen(0, "127.0.0.1");
  t.after(() => server.close());
  await once(server, "listening");

  const cairn = new Cairn({ nodes: [`http://127.0.0.1:${(server.address() as AddressInfo).port}`], fixed: true });
  await cairn.seekGroup("mailer", { position: 0 });
  await cairn.request("POST", "/v1/tokens", { name: "shop" });
  assert.equal(keys.size, 2, "each of the two calls needs its own key");
});
