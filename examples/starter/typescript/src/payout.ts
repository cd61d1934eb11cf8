// A durable workflow. After a crash or a sleep, any worker replays the function and skips the completed steps.
import { type Cairn, type Erasable, Failure, type Process, type ProcessOptions, type Step } from "cairn-events";

type Requested = Erasable<{ type: "PayoutRequested"; data: { amount: number; due: string } }>;

/** The key and the start event match definitions/processes/payout.yaml. */
export const definition: ProcessOptions<Requested> = {
  key: "payout",
  begins: "PayoutRequested",
  strict: true,
  absoluteDates: true,
};

/** Reserves an amount, and sends it when it is due. If that fails, it returns the amount to the account. */
export async function payout(p: Process<Requested>): Promise<void> {
  if (p.begun.erased) throw new Failure("the request was erased");
  const account = p.begun.stream;
  const { amount, due } = p.begun.data;
  const book = (type: string) => (step: Step) => {
    step.also.push({ type, stream: account, data: { amount } });
  };

  await p.do("AmountReserved", book("FundsWithdrawn")); // fails if the guard rejects the withdrawal
  p.onFailure("AmountReturned", book("FundsDeposited"));
  await p.named("due").sleep(due);
  await p.do("PaymentSent", (step) => sendPayment(account, amount, step.key));
}

/** Stands in for a payment provider. A step can run twice, so give a real provider the idempotency key. */
function sendPayment(account: string, amount: number, key: string): void {
  if (amount > 1000) throw new Failure("the provider declined the payment");
  console.log(`paid ${amount} from ${account} with the key ${key}`);
}

/** Runs payouts until the signal is aborted. */
export async function work(cairn: Cairn, signal: AbortSignal): Promise<void> {
  try {
    await cairn.process("payout", payout, { ...definition, parallel: 8, signal });
  } catch (error) {
    if (error !== signal.reason) throw error;
  }
}
