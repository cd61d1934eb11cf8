// A node that cannot serve requests advertises an address of another cluster, which must not receive the append.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { Cairn } from "cairn-events";

/** Starts a mock node. Unless it advertises another one, it serves requests that do not name a different log. */
async function serve(t: TestContext, log: string, advertised: string, served: unknown[]): Promise<string> {
  const server = createServer((request, response) => {
    const refuse = (status: number, code: string) =>
      response.writeHead(status).end(JSON.stringify({ type: `urn:cairn:error:${code}`, status }));
    if (log) response.setHeader("cairn-log", log);
    if (advertised) response.setHeader("cairn-leader", advertised);
    if (request.url === "/v1/cluster") {
      response.end(JSON.stringify({ log, ancestors: [], members: [{ role: "leader", http: advertised }] }));
    } else if (advertised) {
      refuse(503, "no-leader");
    } else if ((request.headers["cairn-log"] ?? log) !== log) {
      refuse(409, "log-changed");
    } else {
      served.push(request.url);
      refuse(400, "invalid-request");
    }
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

for (const log of ["", "here"]) {
  test(`another cluster serves nothing if the node has the log ID "${log}"`, async (t) => {
    const served: unknown[] = [];
    const here = await serve(t, log, await serve(t, "other", "", served), served);
    await assert.rejects(new Cairn({ nodes: [here], retryFor: 500 }).append("a-1", { type: "Paid" }));
    assert.deepEqual(served, []);
  });
}
