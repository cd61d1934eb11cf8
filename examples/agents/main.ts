// Agents plan a trip. A worker is killed, two want the same room, and a person approves the payment.
import { type ChildProcess, spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { Cairn } from "cairn-events";
import { followAnswer } from "cairn-events/live";
import { model } from "./model.js";
import { approve, servePage } from "./page.js";
import { definePlanner, planTrips } from "./planner.js";
import { saidIn, type TripWanted } from "./trip.js";

const cairn = new Cairn();
const stop = new AbortController();
const trip = Date.now().toString(36);
const ended = (work: Promise<unknown>) => work.catch((error) => stop.signal.aborted || Promise.reject(error));

// Define the workflows first, because earlier events do not start them. The workers' consumer group has a short lease,
// so a crashed worker's task is redelivered after 3 s.
await definePlanner(cairn);
await cairn.defineGroup("worker", { match: { types: ["TaskAdded", "worker.Woken"] }, key: "tag:task", lease: "3s" });
await cairn.expire("answer", "1h");

/** Starts a worker process. The first worker to take the question is killed in the middle of its answer. */
function startWorker(name: string): ChildProcess {
  const worker = spawn(process.execPath, [fileURLToPath(new URL("worker.js", import.meta.url)), name], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  createInterface(worker.stdout).on("line", async (line) => {
    if (line !== `${name} has ${trip}-question` || killed) return;
    killed = name;
    for await (const text of followAnswer(cairn, `${trip}-question`)) {
      if (text.length < 10) continue;
      console.log(`${name} writes "${text}", and is killed.`);
      worker.kill("SIGKILL");
      return;
    }
  });
  return worker;
}
let killed = "";
const workers = ["Ada", "Alan"].map(startWorker);
const planning = ended(planTrips(cairn, stop.signal));
const page = await servePage(cairn, trip, stop.signal);
console.log(`The model is ${model}. Watch the agents at ${page}`);

const wanted: TripWanted = { type: "TripWanted", data: { trip, to: "Lisbon" } };
await cairn.append(`trip-${trip}`, { ...wanted, tags: [`trip:${trip}`], correlation_id: `trip-${trip}` });

for await (const event of cairn.follow({ correlationId: `trip-${trip}` })) {
  for (const { who, text } of saidIn(event)) console.log(`${who}: ${text}`);
  if (event.data?.asks) {
    console.log("Press Enter to approve, or use the page.");
    process.stdin.once("data", () => approve(cairn, trip, "a person at the terminal"));
  }
  if (event.type === "planner.Ended") break;
}

const leader = (await cairn.cluster()).members.find(({ role }) => role === "leader");
console.log(
  `\nThe whole story: ${leader?.http}/ui/#/log?correlation_id=trip-${trip}\nOr type: cairn trace trip-${trip}`,
);
stop.abort();
for (const worker of workers) worker.kill();
await planning;
process.exit();
