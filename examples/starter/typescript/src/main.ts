// Runs the HTTP server and the payout worker until Ctrl-C. Replace the server with your web framework.
import { once } from "node:events";
import { createServer, type IncomingMessage } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { Cairn, GuardFailed, Problem } from "cairn-events";
import { deposit, largestAccounts, pins, requestPayout, withdraw } from "./bank.js";
import { work } from "./payout.js";

type Reply = [status: number, body: unknown];

const commands = new Map(Object.entries({ deposits: deposit, withdrawals: withdraw, payouts: requestPayout }));
const commandPath = /^\/accounts\/([A-Za-z0-9-]{1,64})\/([a-z]+)\/([A-Za-z0-9-]{1,64})$/;
const maxBodyBytes = 4096;

const cairn = new Cairn(pins); // uses CAIRN_NODE, or else the cluster of `cairn dev`

async function readJson(request: IncomingMessage): Promise<unknown> {
  return JSON.parse(await text(request), (_, value: unknown) => {
    // JavaScript parses 1e999 as Infinity, which an event cannot contain.
    if (typeof value === "number" && !Number.isFinite(value)) throw new RangeError("a number is too large");
    return value;
  });
}

async function route(request: IncomingMessage): Promise<Reply> {
  if (request.method === "GET" && request.url === "/accounts") return [200, await largestAccounts(cairn)];
  const [, account = "", name = "", requestId = ""] = commandPath.exec(request.url ?? "") ?? [];
  const command = commands.get(name);
  if (request.method !== "PUT" || !command) return [404, { error: "there is no such route" }];
  const isSmall = Number(request.headers["content-length"]) <= maxBodyBytes;
  const data = isSmall ? await readJson(request).catch(() => undefined) : undefined;
  if (data === undefined) return [400, { error: "the body must be JSON of at most 4 KiB" }];
  await command(cairn, account, requestId, data); // the event's schema validates the data
  return [200, { id: requestId }];
}

function errorReply(error: unknown): Reply {
  if (error instanceof GuardFailed) return [409, { error: error.document.message }];
  if (error instanceof Problem && [400, 409, 422].includes(error.document.status)) {
    return [error.document.status, { error: error.document.detail }];
  }
  console.error(error);
  return [503, { error: "the request may not have been stored; repeat it" }];
}

const shutdown = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => shutdown.abort());

const server = createServer(async (request, response) => {
  const [status, body] = await route(request).catch(errorReply);
  response.writeHead(status, { "content-type": "application/json" }).end(`${JSON.stringify(body)}\n`);
});
await once(server.listen(Number(process.env.PORT ?? 3000), "127.0.0.1"), "listening");
console.log(`listening on http://127.0.0.1:${(server.address() as AddressInfo).port}`);

try {
  await work(cairn, shutdown.signal);
} finally {
  server.close();
}
