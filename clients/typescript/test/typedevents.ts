// The compiler checks this file, which never runs.
import type { Cairn, Process } from "cairn-events";
import { ProcessTest } from "cairn-events/testing";

type Placed = { type: "Placed"; data: { total: number } };
type Paid = { type: "Paid" };

async function pay(p: Process<Placed, never, Paid>) {
  await p.do("Charged", (step) => {
    step.also.push({ stream: "order-1", type: "Paid" });
    // @ts-expect-error: a misspelt type
    step.also.push({ stream: "order-1", type: "Payd" });
  });
}

export async function typedClient(cairn: Cairn<Placed | Paid>): Promise<Cairn> {
  await cairn.append("order-1", [{ type: "Placed", data: { total: 1 } }, { type: "Paid" }]);
  // @ts-expect-error: a misspelt type
  await cairn.append("order-1", { type: "Payd" });
  // @ts-expect-error: wrong data
  await cairn.appendAt("1h", "order-1", { type: "Placed", data: { total: "1" } });
  await new ProcessTest("pay", pay, { key: "order", begins: "Placed" }).deploy(pay);
  await cairn.process("pay", pay, { key: "order", begins: "Placed" });
  return cairn; // adapters take an untyped client
}
