// The node knows better than the numbers of the generations whether a build stands for the awaited one.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { Cairn } from "cairn-events";

test("the node overrides the range of generations", async (t) => {
  const server = createServer((request, response) => {
    const awaited = request.headers["cairn-awaited"] === "30";
    const status = { name: "account", state: "live", defined: 5, generation: 20, awaited };
    response.writeHead(200, { connection: "close", "content-type": "application/json" }).end(JSON.stringify(status));
  }).listen(0, "127.0.0.1");
  t.after(() => server.close());
  await once(server, "listening");

  const cairn = new Cairn({ nodes: [`http://127.0.0.1:${(server.address() as AddressInfo).port}`], fixed: true });
  await cairn.waitLive("account", 30);
  await assert.rejects(cairn.waitLive("account", 10), { code: "not-live" });
});
