// The application of the decisions workload for the TypeScript client. child.go describes its input and output.
// Its types are in comments, so that Node.js runs it without a compiler.
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";
import { aggregate, Cairn, CairnError, ConditionFailed, Erased, OutcomeUnknown } from "../../clients/typescript/dist/index.js";

/**
 * @import { Delivery, Loaded, NewEvent, Process, Recorded, TimerChange } from "../../clients/typescript/dist/index.js"
 * @typedef {{ type: string, data: { note: string } }} Entry
 * @typedef {{ notes: string[] }} State
 * @typedef {{ events?: NewEvent<Entry>[], reject?: boolean }} Choice
 * @typedef {Partial<Record<"load" | "thinks" | "cached" | "linearizable" | "fail_on_erased", boolean>>} Flags
 * @typedef {{ stream: string, after: number, type: string, tag: string, timer: string, cancels_timer: boolean }} HoldCommand
 * @typedef {Flags & { streams?: string[], tag?: string, types?: string[], row?: string, hold?: HoldCommand }} Call
 * @typedef {{ id: number, call: Call }} Request
 * @typedef {{ result: string, state?: string[], position?: number, error?: string }} Returned
 */

class Rejected extends Error {}

/** @type {() => State} */
const begin = () => ({ notes: [] });

/** @type {(state: State, event: Recorded<Entry>) => State} */
const fold = (state, event) => {
  state.notes.push(event.erased ? String(event.tags?.[0]).replace("note:", "erased:") : event.data.note);
  return state;
};

/** @type {(message: object) => void} */
const send = (message) => console.log(JSON.stringify(message));

const lines = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
const settings = JSON.parse(String((await lines.next()).value));
const cairn = new Cairn({
  nodes: settings.nodes,
  token: settings.token,
  attemptTimeout: settings.attempt_timeout * 1000,
  retryFor: settings.retry_for * 1000,
});
const cached = aggregate({ begin, fold });
/** @type {Map<number, (choice: Choice) => void>} */
const choices = new Map();
/** @type {Request[]} */
const waiting = [];

const holdTime = `${settings.hold_time}s`;
/** The state of a hold is the number of its events. An open hold has one. */
const counting = { begin: () => 0, fold: (/** @type {number} */ events) => events + 1 };

/**
 * Places or pays a hold.
 * @type {(hold: HoldCommand) => Promise<Returned>}
 */
const command = async (hold) => {
  /** @type {(NewEvent | TimerChange)[]} */
  const writes = [{ type: hold.type, tags: [hold.tag] }];
  const timer = { when: hold.timer, events: { type: "HoldExpired" }, key: hold.stream, noLaterEvents: !settings.naive };
  if (hold.timer) writes.push({ timer });
  if (hold.cancels_timer) writes.push({ cancelTimer: `${hold.stream}/0` });
  const decide = (/** @type {number} */ events) => {
    if (events !== hold.after) throw new Rejected();
    return writes;
  };
  const { position } = await cairn.decide({ ...counting, streams: [hold.stream], decide });
  return { result: "committed", position };
};

/**
 * Expires a hold unless it is paid.
 * @type {(p: Process) => Promise<void>}
 */
const timeout = async (p) => {
  const { stream } = p.begun;
  const expire = async (/** @type {number} */ events) => {
    if (events !== 1) return [];
    await setTimeout(settings.step_time * 1000);
    return [{ stream, type: "HoldExpired" }];
  };
  if (await p.wait(["HoldPaid.typescript"], holdTime)) return;
  if (settings.naive) await p.do("HoldChecked", async (step) => void step.also.push(...(await expire(1))));
  else await p.decide("HoldChecked", { ...counting, streams: [stream], decide: expire });
};

const thinkerTries = 30;

/**
 * Follows the manual's recipe for agents.
 * @type {(load: () => Promise<Loaded<State>>, decide: (state: State) => Promise<NewEvent<Entry>[]>, settles: Delivery[]) => Promise<Returned>}
 */
const think = async (load, decide, settles) => {
  let { state, read } = await load();
  for (let tries = 1; ; tries++) {
    const events = await decide(state);
    if (events.length === 0) return { result: "empty", state: state.notes };
    try {
      const appended = await cairn.append(events, { decidedOn: read, settles });
      return { result: "committed", state: state.notes, position: appended.last_position };
    } catch (error) {
      if (!(error instanceof ConditionFailed) || tries === thinkerTries) throw error;
    }
    try {
      const missed = await cairn.missed(read);
      for (const event of missed.events) state = fold(state, /** @type {Recorded<Entry>} */ (event));
      read = missed.read;
    } catch (error) {
      if (!(error instanceof ConditionFailed)) throw error;
      ({ state, read } = await load());
    }
  }
};

/** @type {(request: Request, settles: Delivery[]) => Promise<Returned>} */
const perform = async ({ id, call }, settles) => {
  if (call.hold) return command(call.hold);
  /** @type {(state: State) => Promise<NewEvent<Entry>[]>} */
  const decide = async (state) => {
    send({ id, state: state.notes });
    /** @type {Choice} */
    const choice = await new Promise((resolve) => choices.set(id, resolve));
    choices.delete(id);
    if (choice.reject) throw new Rejected();
    return choice.events ?? [];
  };
  const selection = {
    ...(call.streams && { streams: call.streams }),
    ...(call.tag && { query: [{ tags: [call.tag], ...(call.types && { types: call.types }) }] }),
    failOnErased: call.fail_on_erased ?? false,
  };
  const load = () => cairn.load(call.cached ? cached : aggregate({ begin, fold }), selection);
  if (call.thinks) return think(load, decide, settles);
  if (call.load) {
    const { state, position } = await load();
    return { result: "loaded", state: state.notes, position };
  }
  const source = call.row
    ? { row: { projection: call.row, key: String(call.streams?.[0]) } }
    : { ...selection, ...(call.cached ? { aggregate: cached } : { begin: begin(), fold }) };
  const { state, appended } = await cairn.decide({ ...source, decide, settles, linearizable: !!call.linearizable });
  if (!appended) return { result: "empty", state: state.notes };
  return { result: "committed", state: state.notes, position: appended.last_position };
};

/** @type {(error: unknown) => Returned} */
const failure = (error) => {
  if (error instanceof Rejected) return { result: "rejected" };
  if (error instanceof Erased) return { result: "erased", position: error.position };
  if (error instanceof OutcomeUnknown) return { result: "unknown", error: String(error) };
  return { result: error instanceof CairnError ? "failed" : "crashed", error: String(error) };
};

/** @type {(request: Request | undefined, settles: Delivery[]) => Promise<void>} */
const run = async (request, settles) => {
  if (request) send({ id: request.id, returned: await perform(request, settles).catch(failure) });
};

// Outages and lost leases are expected. If the worker ends, the unhandled rejection ends the process.
const options = { parallel: settings.handlers, interrupted: () => {}, failed: () => {} };
void cairn.work(settings.group, (_, delivery) => run(waiting.shift(), [delivery]), options);
const holds = { key: "hold", begins: "HoldPlaced.typescript", hears: ["HoldPaid.typescript"] };
void cairn.process("timeouttypescript", timeout, { ...options, ...holds });
send({});
for await (const line of lines) {
  const message = JSON.parse(line);
  if (message.choice) choices.get(message.id)?.(message.choice);
  else if (message.call.settles) waiting.push(message);
  else void run(message, []);
}
process.exit();
