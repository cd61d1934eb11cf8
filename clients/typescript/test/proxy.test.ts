import assert from "node:assert/strict";
import dns from "node:dns";
import { test } from "node:test";
import { Cairn } from "cairn-events";

test("a connection error mentions the configured proxy", { timeout: 20_000 }, async (t) => {
  t.mock.method(dns, "lookup", (_name: string, _options: unknown, done: (error: Error) => void) => {
    setImmediate(done, new Error("no such name"));
  });
  for (const name of ["https_proxy", "HTTPS_PROXY"]) delete process.env[name];
  Object.assign(process.env, { HTTP_PROXY: "http://ann:secret@proxy.invalid:3128/", NO_PROXY: ".near.invalid" });
  const ends = {
    "http://far.invalid:7070": "; HTTP_PROXY names the proxy proxy.invalid:3128, but this client connects directly",
    "http://a.near.invalid:7070": "",
    "http://localhost:7070": "",
    "https://far.invalid": "",
  };
  for (const [node, end] of Object.entries(ends)) {
    const position = new Cairn({ nodes: [node], retryFor: 1 }).position();
    await assert.rejects(position, ({ message }: Error) => message.endsWith(`no such name${end}`));
  }
});
