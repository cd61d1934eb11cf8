// A web page for watching the agents and approving payments. Only this server needs a Cairn token.
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { type Cairn, ConditionFailed } from "cairn-events";
import { followAnswer } from "cairn-events/live";
import { saidIn } from "./trip.js";

const html = `<!doctype html><meta charset="utf-8"><title>A trip</title>
<style>body { font: 16px/1.5 system-ui; max-width: 40rem; margin: 2rem auto } b { color: #06c }</style>
<div id="talk"></div><button hidden>Approve</button>
<script>
const button = document.querySelector("button");
new EventSource("/talk").onmessage = ({ data }) => {
  const { id, who, text, asks, over } = JSON.parse(data);
  const line = document.getElementById(id) ?? document.createElement("p");
  if (over) return line.remove();
  line.id = id;
  line.replaceChildren(Object.assign(document.createElement("b"), { textContent: who + ": " }), text);
  document.getElementById("talk").append(line);
  if (asks !== undefined) button.hidden = !asks;
};
button.onclick = () => fetch("/approve", { method: "POST", headers: { "content-type": "application/json" }, body: "{}" });
</script>`;

/** Serves the page of a trip, and returns its address. */
export async function servePage(cairn: Cairn, trip: string, signal: AbortSignal): Promise<string> {
  const server = createServer(async (request, response) => {
    if (request.url === "/talk") {
      response.writeHead(200, { "content-type": "text/event-stream", "cache-control": "no-store" });
      const gone = new AbortController();
      response.once("close", () => gone.abort());
      await talk(cairn, trip, response, AbortSignal.any([signal, gone.signal])).catch(() => response.end());
    } else if (request.url === "/approve" && request.headers["content-type"] === "application/json") {
      // This content type prevents CSRF: it requires a CORS preflight, which this server never approves.
      await approve(cairn, trip, "a person at the page");
      response.writeHead(204).end();
    } else response.writeHead(200, { "content-type": "text/html" }).end(html);
  });
  server.listen(0, "127.0.0.1");
  signal.addEventListener("abort", () => server.close().closeAllConnections());
  await once(server, "listening");
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Approves the payment if it still awaits a decision. */
export async function approve(cairn: Cairn, trip: string, by: string): Promise<void> {
  const [asked] = await cairn.read(`trip-${trip}`, { descending: true, limit: 1 }).toArray();
  if (!asked?.data.asks) return;
  const approved = { type: "PaymentApproved", data: { by }, tags: [`trip:${trip}`], causation_id: asked.id };
  const append = cairn.append(asked.stream, { ...approved, correlation_id: asked.stream }, { version: asked.version });
  await append.catch((error) => {
    if (!(error instanceof ConditionFailed)) throw error; // a conflict means that another user decided first
  });
}

/** Streams messages and partial answers to the page. */
async function talk(cairn: Cairn, trip: string, page: ServerResponse, signal: AbortSignal): Promise<void> {
  const send = (line: object) => page.write(`data: ${JSON.stringify(line)}\n\n`);
  const over = new Map<string, AbortController>();
  const watch = async (task: string) => {
    const end = new AbortController();
    over.set(task, end);
    const both = AbortSignal.any([signal, end.signal]);
    for await (const text of followAnswer(cairn, task, { signal: both }))
      send({ id: task, who: "a worker writes", text });
  };
  for await (const event of cairn.follow({ correlationId: `trip-${trip}`, signal })) {
    if (event.erased) continue;
    if (event.type === "TaskAdded" && !event.data.rooms) watch(event.data.task).catch(() => undefined); // it is over, or the page is closed
    if (event.type === "TaskDone") {
      over.get(event.data.task)?.abort();
      send({ id: event.data.task, over: true });
    }
    for (const said of saidIn(event)) send({ id: event.id, ...said, asks: event.data?.asks ?? false });
  }
}
