// A worker: it answers questions and books rooms. Start as many as you like, and kill them whenever you like.
import { Cairn, ConditionFailed, type Process, type Step } from "cairn-events";
import { LiveAnswer } from "cairn-events/live";
import { ask, model } from "./model.js";
import { says, type TaskAdded } from "./trip.js";

const cairn = new Cairn();
const name = process.argv[2] ?? "worker";

async function work(p: Process<TaskAdded>): Promise<void> {
  await p.do("TaskFinished", async (step) => {
    const { trip, task, rooms } = p.begun.data;
    console.log(`${name} has ${task}`); // main.ts uses this line to choose the worker to kill
    const begun = Date.now();
    const [result, price] = rooms ? [await book(p, step, rooms), 90] : [await answer(p, step), 40];
    step.also.push(says(trip, name, result, { model, duration: `${((Date.now() - begun) / 1_000).toFixed(1)}s` }));
    step.also.push({ stream: `trip-${trip}`, type: "TaskDone", data: { task, result, price }, tags: [`trip:${trip}`] });
  });
}

/** Answers a question, streaming the partial answer to subscribers. */
async function answer(p: Process<TaskAdded>, step: Step): Promise<string> {
  const { task, about } = p.begun.data;
  const live = new LiveAnswer(cairn, task);
  const script = "Take the train at 9:05, and change once. It costs 40 €, and the last hour is along the coast.";
  for await (const piece of ask(`${about} Answer in two sentences.`, script, step.signal)) live.write(piece);
  return live.end();
}

/** Books the first free room. Optimistic concurrency prevents two workers from booking the same one. */
async function book(p: Process<TaskAdded>, step: Step, rooms: readonly string[]): Promise<string> {
  const { trip, about } = p.begun.data;
  await new Promise((resolve) => setTimeout(resolve, 1_000)); // simulate thinking, so that the workers compete
  for (const [i, room] of rooms.entries()) {
    const booked = { type: "RoomBooked", data: { room, for: about }, causation_id: p.begun.id };
    const correlation_id = p.begun.correlation_id ?? p.begun.id;
    try {
      // Expected version 0 allows one booking per room. The step's key makes a retry idempotent.
      await cairn.append(`room-${trip}-${i}`, { ...booked, correlation_id }, { version: 0, key: step.key });
      return `I have booked ${about}, ${room}.`;
    } catch (error) {
      if (!(error instanceof ConditionFailed)) throw error;
      step.also.push(says(trip, name, `The room ${room} is taken: somebody was faster.`));
    }
  }
  return `There is no room left for ${about}.`;
}

const stop = new AbortController();
process.once("SIGTERM", () => stop.abort());
await cairn
  .process("worker", work, {
    key: "task",
    begins: "TaskAdded",
    strict: true,
    parallel: 2,
    worker: name,
    signal: stop.signal,
  })
  .catch((error) => {
    if (!stop.signal.aborted) throw error;
  });
