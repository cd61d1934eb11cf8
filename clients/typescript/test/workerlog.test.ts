// Tests what workers log by default, against a real node.
import assert from "node:assert/strict";
import { test } from "node:test";
import { format } from "node:util";
import { startCairn } from "cairn-events/testing";

function brokenStep(): string {
  throw new TypeError("no card");
}

test("a worker logs the stack of a step's exception", async (t) => {
  const cairn = await startCairn();
  t.after(() => cairn.stop());
  for (const name of ["repeated", "once"]) {
    const stop = new AbortController();
    const logged = t.mock.method(console, "error", () => stop.abort());
    const options = { key: name, begins: "Placed", signal: stop.signal };
    await cairn.defineProcess(name, options);
    await cairn.append("order-1", { type: "Placed", tags: [`${name}:1`] });
    await assert.rejects(
      cairn.process(
        name,
        (p) => (name === "once" ? p.doOnce("Charged", brokenStep) : p.do("Charged", brokenStep)),
        options,
      ),
    );
    assert.match(
      format(...(logged.mock.calls[0]?.arguments ?? [])),
      /failed at attempt 1.*TypeError: no card\s+at brokenStep/s,
    );
    logged.mock.restore();
  }
});
