// Helpers for the tests that scripts/booking.sh runs against the cluster in CAIRN_NODE.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import type { TestContext } from "node:test";
import { setTimeout } from "node:timers/promises";

/** Starts an instance of the service on a free port for the duration of a test, and returns its URL. */
export async function startService(t: TestContext): Promise<string> {
  assert(process.env.CAIRN_NODE, "CAIRN_NODE is not set; run scripts/booking.sh");
  const env = { ...process.env, PORT: "0" };
  const child = spawn(process.execPath, ["build/src/main.js"], { env, stdio: ["ignore", "pipe", "inherit"] });
  t.after(() => child.kill("SIGKILL"));
  for await (const line of createInterface(child.stdout)) return line.replace("listening on ", "");
  throw new Error("the service exited during startup");
}

export async function until(what: string, condition: () => Promise<boolean>): Promise<void> {
  const deadline = Date.now() + 180_000;
  while (!(await condition())) {
    assert(Date.now() < deadline, `timed out waiting until ${what}`);
    await setTimeout(50);
  }
}

/** Sends a request, and repeats it while the response is 503. */
export async function send(method: string, url: string, body?: object, headers: Record<string, string> = {}) {
  let reply = { status: 0, body: {} as Record<string, unknown> };
  await until(`${method} ${url} is served`, async () => {
    const response = await fetch(url, { method, headers, body: body ? JSON.stringify(body) : null });
    reply = { status: response.status, body: (await response.json()) as Record<string, unknown> };
    return reply.status !== 503;
  });
  return reply;
}
