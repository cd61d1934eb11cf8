// The client, the commands and the list. The cluster enforces the rules in definitions/.
import type { Cairn } from "cairn-events";

/** The schema versions that this code reads and writes. The client rejects all other event types. */
export const pins = { schemas: { FundsDeposited: 1, FundsWithdrawn: 1, PayoutRequested: 1 }, pinnedTypesOnly: true };

// In each command, the caller's request ID becomes the event's ID, so a retried request is stored only once.

export async function deposit(cairn: Cairn, account: string, requestId: string, data: unknown): Promise<void> {
  await cairn.append(`account-${account}`, { type: "FundsDeposited", id: `deposit-${requestId}`, data });
}

/** Throws GuardFailed if the balance is too low. */
export async function withdraw(cairn: Cairn, account: string, requestId: string, data: unknown): Promise<void> {
  await cairn.append(`account-${account}`, { type: "FundsWithdrawn", id: `withdrawal-${requestId}`, data });
}

/** Starts a payout workflow, which the tag identifies. */
export async function requestPayout(cairn: Cairn, account: string, requestId: string, data: unknown): Promise<void> {
  const tags = [`payout:${account}_${requestId}`];
  await cairn.append(`account-${account}`, { type: "PayoutRequested", id: `payout-${requestId}`, data, tags });
}

/** Returns the 20 accounts with the highest balances. */
export async function largestAccounts(cairn: Cairn): Promise<{ account: string; balance: number }[]> {
  const selection = { index: "by_balance", descending: true, limit: 20 };
  const page = await cairn.rowsPage<{ balance: number }>("account", selection);
  return page.rows.map((row) => ({ account: row.key.slice("account-".length), balance: row.state.balance }));
}
