import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { FaultyNodes } from "./faulty.js";

/** Appends, reads and subscribes in the page, and returns a summary. */
async function inPage({ Cairn }: typeof import("cairn-events"), node: string): Promise<string> {
  const seen: string[] = [];
  const cairn = new Cairn(node);
  const append = (i: number) => cairn.append(`order-${i}`, { type: "Placed", data: { n: 9007199254740993n } });
  await Promise.all(Array.from({ length: 100 }, (_, i) => append(i)));
  seen.push(`read ${(await cairn.read({ category: "order" }).toArray()).length}`);
  for (const last of [3, 4]) {
    for await (const { position, data } of cairn.follow({ category: "order", checkpoint: "orders" })) {
      seen.push(`followed ${position} ${data.n}`);
      if (position === last) break;
    }
  }
  return seen.join();
}

/** Runs in the page. Returns a function that counts the open subscription requests. */
function countStreams(): () => number {
  let open = 0;
  const send = globalThis.fetch;
  globalThis.fetch = async (target, options) => {
    if (String(target).includes("follow=true")) {
      open++;
      options?.signal?.addEventListener("abort", () => open--);
    }
    return send(target, options);
  };
  return () => open;
}

/** Waits until a condition holds. Runs in the browser page. */
async function until(holds: () => boolean): Promise<void> {
  while (!holds()) await new Promise((resolve) => setTimeout(resolve, 5));
}

/** Subscribes in a page that is temporarily hidden. Returns the received events and the connection counts. */
async function inHiddenPage({ Cairn }: typeof import("cairn-events"), node: string): Promise<string> {
  const seen: string[] = [];
  const open = countStreams();
  const hide = (hidden: boolean) => {
    Object.defineProperty(document, "hidden", { value: hidden, configurable: true });
    document.dispatchEvent(new Event("visibilitychange"));
  };
  const cairn = new Cairn(node);
  const follow = async () => {
    for await (const { type } of cairn.follow({ stream: "order-1" })) {
      seen.push(type);
      if (type === "Sent") return;
    }
  };
  const following = follow();
  await cairn.append("order-1", { type: "Placed" });
  await until(() => seen.length === 1);
  seen.push(`${open()} open`);
  hide(true);
  await until(() => open() === 0);
  await cairn.append("order-1", { type: "Paid" });
  seen.push(`${open()} open`);
  hide(false);
  await cairn.append("order-1", { type: "Sent" });
  await following;
  return seen.join();
}

/** Runs eight subscriptions, the first with a slow consumer. Returns the events that each receives. */
async function inCrowdedPage({ Cairn }: typeof import("cairn-events"), node: string): Promise<string> {
  const open = countStreams();
  const cairn = new Cairn({ nodes: node, fixed: true });
  const seen: string[][] = [];
  let hurry = (): void => undefined;
  const slow = new Promise<void>((resolve) => {
    hurry = resolve;
  });
  const follow = async (i: number) => {
    const types: string[] = [];
    seen.push(types);
    for await (const { type } of cairn.follow({ type: ["All", `Only${i}`] })) {
      types.push(type);
      if (i === 0) await slow;
      if (types.length === 4) return;
    }
  };
  const loops = Array.from({ length: 8 }, (_, i) => follow(i));
  const refused = cairn.follow({ category: "$a", type: "All" }).next();
  const code = await refused.catch((error) => error.code);
  let longest = 0;
  const append = async (...types: string[]) => {
    await until(() => open() === 1); // only the shared long poll remains
    const count = (seen[1]?.length ?? 0) + 1;
    const start = Date.now();
    await cairn.append(
      "a-1",
      types.map((type) => ({ type })),
    );
    await until(() => seen.slice(1).every(({ length }) => length >= count));
    longest = Math.max(longest, Date.now() - start);
  };
  await append("All");
  await append(...loops.map((_, i) => `Only${i}`));
  await append("All");
  hurry();
  await append("All");
  await Promise.all(loops);
  await until(() => open() === 0);
  // Without a notification, a subscription would only poll after 25 seconds.
  return [code, longest < 20_000 ? "told" : `after ${longest} ms`, ...seen.map((types) => types.join("+"))].join();
}

/**
 * Runs eight subscriptions whose requests get no response, as during a long scan. Returns the peak number of
 * connections.
 */
async function inSearchingPage({ Cairn }: typeof import("cairn-events"), node: string): Promise<string> {
  let open = 0;
  let most = 0;
  const send = globalThis.fetch;
  globalThis.fetch = (target, options) => {
    if (!String(target).includes("follow=true")) return send(target, options);
    most = Math.max(most, ++open);
    return new Promise((_, reject) => {
      options?.signal?.addEventListener("abort", () => {
        open--;
        reject(options.signal?.reason);
      });
    });
  };
  const cairn = new Cairn({ nodes: node, fixed: true });
  const stop = new AbortController();
  const { signal } = stop;
  const loops = Array.from({ length: 8 }, (_, i) => cairn.follow({ type: `Only${i}`, signal }).next());
  await until(() => open > 1);
  await cairn.append("a-1", { type: "All" });
  stop.abort(new Error("enough"));
  const ends = await Promise.allSettled(loops);
  return `${most} streams, ${open} left, ${ends.filter(({ status }) => status === "rejected").length} loops ended`;
}

const chromium = process.env["CHROMIUM"];
const options = { skip: !chromium && "CHROMIUM names no browser", timeout: 120_000 };

test("the client works in a browser", options, async () => {
  const followed = [2, 3, 3, 4].map((position) => `followed ${position} 9007199254740993`);
  assert.equal(await browse(inPage), ["read 100", ...followed].join());
});

test("a hidden page releases its connection and misses no events", options, async () => {
  assert.equal(await browse(inHiddenPage), "Placed,1 open,0 open,Paid,Sent");
});

test("eight subscriptions leave connections for other requests", options, async () => {
  const each = Array.from({ length: 8 }, (_, i) => `All+Only${i}+All+All`);
  assert.equal(await browse(inCrowdedPage), ["invalid-request", "told", ...each].join());
});

test("eight stalled subscriptions leave connections for other requests", options, async () => {
  assert.equal(await browse(inSearchingPage), "3 streams, 0 left, 8 loops ended");
});

/** Runs a function in a browser page, and returns its result. */
async function browse(run: typeof inPage): Promise<string> {
  const faulty = await FaultyNodes.start();
  const { nodes } = await faulty.begin("{}");
  const page = `<!doctype html><script type="module">
    import * as client from "/dist/browser.js";
    ${countStreams}
    ${until}
    const seen = await (${run})(client, "${nodes[0]}").catch((error) => error.stack);
    fetch("/", { method: "POST", body: seen });
  </script>`;
  const server = createServer(async (request, response) => {
    if (request.method === "POST") server.emit("seen", await text(request));
    const isScript = request.url?.startsWith("/dist/");
    response.setHeader("content-type", isScript ? "text/javascript" : "text/html");
    response.end(isScript ? await readFile(new URL(`..${request.url}`, import.meta.url)) : page);
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const folder = await mkdtemp(join(tmpdir(), "cairn-browser-"));
  const flags = ["--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking"];
  flags.push("--disable-component-update", "--disable-sync", `--user-data-dir=${folder}`);
  if (process.getuid?.() === 0) flags.push("--no-sandbox"); // Chromium does not start as root otherwise
  const { port } = server.address() as AddressInfo;
  const browser = spawn(chromium as string, [...flags, `http://127.0.0.1:${port}/`], { stdio: "ignore" });
  try {
    const [seen] = await once(server, "seen");
    return seen;
  } finally {
    browser.kill();
    await once(browser, "exit");
    server.close();
    server.closeAllConnections();
    faulty.stop();
    await rm(folder, { recursive: true, force: true, maxRetries: 20 }); // the browser's child processes may still be writing
  }
}
