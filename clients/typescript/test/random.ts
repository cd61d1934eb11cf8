import type { TestContext } from "node:test";

/** Returns a generator of integers below `n`, seeded by TEST_SEED. */
export function seeded(t: TestContext): (n: number) => number {
  let seed = Number(process.env["TEST_SEED"] ?? 1) || 1;
  t.diagnostic(`seed ${seed}`);
  return (n) => {
    seed = (seed * 48_271) % 2_147_483_647;
    return seed % n;
  };
}
