// The planner assigns tasks to the workers, and waits for human approval before it pays.
import { type Cairn, Failure, type Process, type ProcessOptions } from "cairn-events";
import { ask } from "./model.js";
import { type Answer, says, type Task, type TaskAdded, type TaskDone, type TripWanted } from "./trip.js";

type Heard = TaskDone | Answer;

const options: ProcessOptions<TripWanted, Heard> = {
  key: "trip",
  begins: "TripWanted",
  hears: ["TaskDone", "PaymentApproved", "PaymentRefused"],
  strict: true,
};

/** Defines the workflow. Every trip requested afterwards is planned, even if no planner is running yet. */
export function definePlanner(cairn: Cairn): Promise<void> {
  return cairn.defineProcess("planner", options);
}

/** Plans trips. Each step is recorded as an event, so the workflow resumes after a crash. */
export function planTrips(cairn: Cairn, signal: AbortSignal): Promise<never> {
  return cairn.process("planner", plan, { ...options, parallel: 5, signal });
}

async function plan(p: Process<TripWanted, Heard>): Promise<void> {
  const { trip, to } = p.begun.data;
  const tasks = await p.do("TasksGiven", async (step) => {
    let advice = "";
    for await (const piece of ask(
      `What is worth finding out before a trip to ${to}? One question, no more than 15 words.`,
      `How does one get to ${to}?`,
      step.signal,
    ))
      advice += piece;
    const rooms = ["with a view of the sea", "with a view of the garden"];
    const tasks: Task[] = [
      { trip, task: `${trip}-question`, about: advice },
      { trip, task: `${trip}-mary`, about: "a room for Mary", rooms },
      { trip, task: `${trip}-john`, about: "a room for John", rooms },
    ];
    step.also.push(says(trip, "planner", `Find out: ${tasks.map(({ about }) => about).join("; ")}`));
    for (const task of tasks) {
      const added: TaskAdded = { type: "TaskAdded", data: task };
      step.also.push({ ...added, stream: `task-${task.task}`, tags: [`task:${task.task}`] });
    }
    return tasks.length;
  });

  let price = 0;
  for (let i = 0; i < tasks; i++) price += (await p.wait("TaskDone")).data.price;

  await p.do("ApprovalAsked", (step) => {
    step.also.push({ ...says(trip, "planner", `That costs ${price} €. May I pay?`), data: { asks: true } });
    return { price };
  });
  const answer = await p.wait(["PaymentApproved", "PaymentRefused"], "10m");
  if (answer?.type !== "PaymentApproved") throw new Failure(answer ? "the payment was refused" : "nobody has answered");
  await p.do("TripPaid", (step) => {
    step.also.push(says(trip, "planner", `The trip to ${to} is paid.`));
    return { price, approved: answer.data.by };
  });
}
