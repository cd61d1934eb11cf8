import assert from "node:assert/strict";
import { mkdtemp, readdir, readFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import {
  type AnyEvent,
  aggregate,
  Cairn,
  CairnError,
  Failure,
  Park,
  type Process,
  type Step as ProcessStep,
  ProcessTest,
  type Recorded,
  RetryIn,
  reactionId,
} from "cairn-events";
import { given as givenHistory } from "cairn-events/testing";
import { parse, stringify } from "../dist/json.js";
import { FaultyNodes } from "./faulty.js";

// Calls and their arguments are described in ../../cases/DESIGN.md.
// biome-ignore lint/suspicious/noExplicitAny: the cases are data
type Arguments = any;

interface Step {
  see?: unknown;
  error?: string;
  within?: string;
  soon?: boolean;
  times?: number;
  meanwhile?: Step[];
  [call: string]: Arguments;
}

interface Case {
  name: string;
  client?: { attempt_timeout?: string; retry_for?: string; schemas?: Record<string, number>; token?: string };
  steps: Step[];
}

const folder = new URL("../../cases/", import.meta.url);
const units: Record<string, number> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000 };

function milliseconds(text: string): number {
  const [, number, unit] = /^(\d+)(\w+)$/.exec(text) ?? [];
  return Number(number) * (units[unit ?? ""] ?? Number.NaN);
}

/** Returns the arguments of a step in camel case, except those that the caller passes separately. */
function optionsOf(given: Arguments, ...except: string[]): Arguments {
  const entries = Object.entries(given).filter(([name]) => !except.includes(name));
  return Object.fromEntries(entries.map(([name, value]) => [name.replace(/_(.)/g, (_, c) => c.toUpperCase()), value]));
}

/** Returns the event and the timer changes that the arguments of a step specify. */
function writesOf(given: Arguments): Arguments[] {
  const { add, timers = [], cancelTimers = [] } = optionsOf(given);
  return [
    ...(add ? [add] : []),
    ...timers.map((timer: Arguments) => ({ timer: optionsOf(timer) })),
    ...cancelTimers.map((cancelTimer: string) => ({ cancelTimer })),
  ];
}

/** Reports whether the test kit accepts a scenario. */
function passes({ when, then }: Arguments): Promise<boolean> {
  const scenario = givenHistory({ streams: ["hold-1"], begin: 0, fold: (n) => n + 1 }, []).when(() => writesOf(when));
  return scenario.thenEvents(writesOf(then)).then(
    () => true,
    () => false,
  );
}

/**
 * Returns the event reducer of the shared cases. It modifies the state in place; `Reset` replaces it with `begin()`.
 */
function summing(begin: () => { n: number }) {
  return (state: { n: number }, event: Recorded) => {
    if (event.type === "Reset") return begin();
    state.n += event.erased ? 0 : (event.data?.n ?? 1);
    return state;
  };
}

/** Runs the steps of one conformance case that all client libraries share. */
class Program {
  #cairn: Cairn;
  /** The client that takes over at `hand_over`. */
  #other: Cairn;
  readonly #nodes: FaultyNodes;
  readonly #folder: string;
  /** The read of the last `load` or `missed`. */
  #read = "";
  readonly #begin = { n: 0 };
  readonly #aggregate = aggregate({ begin: () => ({ n: 0 }), fold: summing(() => ({ n: 0 })) });

  constructor(cairn: Cairn, other: Cairn, nodes: FaultyNodes, folder: string) {
    this.#cairn = cairn;
    this.#other = other;
    this.#nodes = nodes;
    this.#folder = folder;
  }

  async run(steps: readonly Step[]): Promise<void> {
    for (const [i, step] of steps.entries()) {
      const begun = Date.now();
      const text = stringify(step);
      const runs = Array.from({ length: step.times ?? 1 }, (_, n) =>
        step.times ? (parse(text.replaceAll("#", String(n + 1))) as Step) : step,
      );
      await Promise.all(runs.map((one) => this.#step(one, `step ${i + 1}`)));
      if (step.within)
        assert.ok(Date.now() - begun <= milliseconds(step.within), `step ${i + 1} took ${Date.now() - begun} ms`);
    }
  }

  async #step(step: Step, name: string): Promise<void> {
    for (const end = Date.now() + 60_000; step.soon && Date.now() < end; await setTimeout(10)) {
      try {
        return assertSees(step.see, await this.#call(step), name);
      } catch {} // retried until the deadline
    }
    let seen: unknown;
    let code: string | undefined;
    try {
      seen = await this.#call(step);
    } catch (error) {
      if (!(error instanceof CairnError) || error.code !== step.error)
        throw new Error(`${name}: ${error}`, { cause: error });
      code = error.code;
    }
    assert.equal(code, step.error, name);
    if ("see" in step) assertSees(step.see, seen, name);
  }

  async #call(step: Step): Promise<unknown> {
    const cairn = this.#cairn;
    const [call, given] = Object.entries(step).find(
      ([name]) => !["see", "error", "within", "soon", "times", "meanwhile"].includes(name),
    ) as [string, Arguments];
    const { stream, events, projection, key } = given;
    const when = given.in ?? given.at;
    const options = optionsOf(given, "stream", "events", "projection", "in", "at", "id");
    if (given.timers) options.timers = given.timers.map((timer: Arguments) => optionsOf(timer));
    if (options.decidedOn === true) options.decidedOn = this.#read;
    switch (call) {
      case "hand_over":
        this.#cairn = this.#other;
        this.#other = cairn;
        return this.#cairn.resumeSession(given.token ?? cairn.sessionToken().replace(/^\d+/, given.position ?? "$&"));
      case "given":
        return passes(given);
      case "do":
        return parse(await this.#nodes.ask("/do", stringify(given)));
      case "reaction_id":
        return reactionId(given, given.name, given.n);
      case "append":
        return stream !== undefined ? cairn.append(stream, events, options) : cairn.append(events, options);
      case "append_at":
        return stream !== undefined
          ? cairn.appendAt(when, stream, events, options)
          : cairn.appendAt(when, events, options);
      case "reschedule_timer":
        return cairn.rescheduleTimer(given.id, when, stream, events, options);
      case "timers":
        return cairn.timers().toArray();
      case "refused_timers":
        return cairn.refusedTimers(options).toArray();
      case "timer":
        return cairn.timer(given.id);
      case "cancel_timer":
        return cairn.cancelTimer(given.id);
      case "tell_process":
        return {
          cancel: () => cairn.cancelProcess(given.name, given.tag, given.reason),
          end: () => cairn.endProcess(given.name, given.tag, given.reason),
          wake: () => cairn.wakeProcess(given.name, given.tag),
          retry: () => cairn.retryProcess(given.name, given.tag, given.result && { result: given.result }),
        }[given.to as "cancel"]();
      case "read":
        return stream !== undefined ? cairn.read(stream, options).toArray() : cairn.read(given).toArray();
      case "query":
        return cairn.query(given.items).toArray();
      case "row":
        return cairn.row(projection, key, optionsOf(options, "key"));
      case "rows":
        return cairn.rows(projection, options).toArray();
      case "stream_state":
        return cairn.streamState(stream, options);
      case "delete":
        return cairn.delete(stream, options);
      case "expire":
        return cairn.expire(given.category, given.after);
      case "truncate":
        return cairn.truncate(stream, options);
      case "decide":
        return this.#decide(options);
      case "load": {
        const { state, read } = await cairn.load(this.#aggregate, options);
        this.#read = read;
        return { state: state.n, read: parse(read) };
      }
      case "missed": {
        const missed = await cairn.missed(this.#read);
        this.#read = missed.read;
        return missed;
      }
      case "follow":
        return this.#follow(given, step.meanwhile ?? []);
      case "follow_rows":
        return this.#followRows(given, step.meanwhile ?? []);
      case "define_projection":
        return cairn.defineProjection(given.name, given.definition);
      case "erase":
        return cairn.erase(given);
      case "work":
        return this.#work(given, step.meanwhile ?? []);
      case "process":
        return this.#process(given, step.meanwhile ?? []);
      case "process_test":
        return processTest(given);
      default:
        throw new Error(`the runner does not know ${call}`);
    }
  }

  async #decide({
    add,
    timers,
    cancelTimers,
    below,
    reject,
    aggregate: cached,
    ...options
  }: Arguments): Promise<unknown> {
    const folding = cached ? { aggregate: this.#aggregate } : { begin: this.#begin, fold: summing(() => this.#begin) };
    const decide = ({ n }: { n: number }) => {
      if (n >= below && reject) throw new CairnError("rejected", "the case rejects the command");
      return n < below ? writesOf({ add, timers, cancelTimers }) : [];
    };
    const { state, position } = await this.#cairn.decide<AnyEvent, { n: number }>({
      ...options,
      ...(!options.row && folding),
      decide,
    });
    return { state: state.n, position };
  }

  async #follow(given: Arguments, meanwhile: readonly Step[]): Promise<unknown[]> {
    const events: unknown[] = [];
    let beside = Promise.resolve();
    const checkpoint = given.checkpoint && join(this.#folder, given.checkpoint);
    const end = new Error("the case ends the loop");
    try {
      const after = given.from_now ? await this.#cairn.position() : given.after;
      for await (const event of this.#cairn.follow({
        ...optionsOf(given, "take", "throw", "from_now"),
        after,
        checkpoint,
      })) {
        events.push(event);
        if (events.length === 1) beside = this.run(meanwhile);
        if (events.length < given.take) continue;
        if (given.throw) throw end;
        break;
      }
    } catch (error) {
      if (error !== end) throw error;
    }
    await beside;
    return events;
  }

  async #followRows(given: Arguments, meanwhile: readonly Step[]): Promise<unknown[]> {
    const batches: unknown[] = [];
    const checkpoint = given.checkpoint && join(this.#folder, given.checkpoint);
    for await (const batch of this.#cairn.followRows(given.projection, { checkpoint, batchSize: given.batch_size })) {
      batches.push({ ...batch, checkpoint: batch.checkpoint !== undefined });
      if (batches.length === 1) await this.run(meanwhile);
      if (batches.length === given.take) break;
    }
    return batches;
  }

  async #work(given: Arguments, meanwhile: readonly Step[]): Promise<unknown[]> {
    const events: Arguments[] = [];
    const decided: unknown[] = [];
    let beside = Promise.resolve();
    const stop = new AbortController();
    const end = new Error("the case ends the work");
    const working = this.#cairn.work(
      given.group,
      (event, delivery) => {
        const { attempt, redelivered } = delivery;
        events.push({ ...event, attempt, redelivered });
        if (events.length === 1) beside = this.run(meanwhile);
        if (events.length === given.take) stop.abort(end);
        if (events.length <= (given.fail ?? 0)) throw new Error("the case has the handler fail");
        if (given.decide)
          return this.#decide({ ...given.decide, settles: [delivery] }).then((made) => void decided.push(made));
        if (given.timers || given.cancel_timers) return writesOf(given);
        const does = given.does?.[event.type];
        return does ? handle(does) : given.add && [parse(stringify(given.add).replaceAll("#", event.stream))];
      },
      { signal: stop.signal, parallel: given.parallel, erased: given.erased },
    );
    await working.catch((error) => {
      if (error !== end) throw error;
    });
    await beside;
    return given.decide ? decided : events.sort((a, b) => a.position - b.position);
  }

  async #process({ name, ...given }: Arguments, meanwhile: readonly Step[]): Promise<unknown[]> {
    const stop = new AbortController();
    const end = new Error("the case ends the work");
    const [run, steps] = functionOf(given);
    const { key, begins, hears } = given;
    const working = this.#cairn.process(name, run, { key, begins, hears, signal: stop.signal });
    await Promise.all([
      this.run(meanwhile).finally(() => stop.abort(end)),
      working.catch((error) => {
        if (error !== end) throw error;
      }),
    ]);
    return steps;
  }
}

/** Runs a workflow in the test kit. */
async function processTest({ name, key, begins, hears, events, racing, ...given }: Arguments): Promise<object> {
  const [run, steps] = functionOf({ ...given, race: racing && (() => kit.append(racing)) });
  const kit: ProcessTest = new ProcessTest(name, run, { key, begins, hears });
  const failed = await kit.append(...events).then(
    () => false,
    () => true,
  );
  kit.close();
  return { failed, steps, hold: kit.events("hold-1") };
}

/** Returns the workflow function of a conformance case, and an array that records the steps that it runs. */
function functionOf({ crash, run, race }: Arguments): [(p: Process) => Promise<void>, object[]] {
  const steps: object[] = [];
  const came = new Set<string>();
  const first = (...what: unknown[]) => came.size < came.add(what.join(" ")).size;
  const lost = new RetryIn("0s", "the case has the worker crash");
  const does =
    (type: string, { throws, busy, parks, fails, also = [], returns }: Arguments, last: unknown) =>
    ({ key, attempt, position, also: others }: ProcessStep) => {
      steps.push({ step: type, key, attempt, position });
      if (crash && first("in", key)) throw lost;
      if (throws && first("throws", key)) throw new Error(throws);
      if (busy) throw new RetryIn(busy, "busy");
      if (parks) throw new Park(parks);
      if (fails) throw new Failure(fails);
      others.push(...also);
      return returns === undefined ? last : returns;
    };
  const function_ = async (p: Process) => {
    let last = p.begun.data;
    let start = 0;
    for (const [i, act] of run.entries()) {
      if (act.from_now_on && !(await p.fromNowOn(act.from_now_on))) continue;
      if (act.now) start = p.now().getTime();
      if (act.name) p.named(act.name);
      const limit = act.after
        ? new Date(start + Number.parseInt(act.after, 10) * 3_600_000)
        : (act.until ?? act.within);
      if (act.do) {
        const step = act.registers ? () => p.onFailure(act.registers, () => null) : does(act.do, act, last);
        try {
          last = await (act.once ? p.doOnce(act.do, step) : p.do(act.do, step));
        } catch (error) {
          if (!act.catch || !(error instanceof Failure)) throw error;
          last = error.message;
        }
      } else if (act.decide) {
        const event = { type: act.event };
        last = await p.decide(act.decide, {
          streams: [act.stream],
          begin: false,
          fold: (found: boolean, { type }) => found || type === act.unless,
          decide: async (found) => {
            if (race && first("race")) await race();
            if (found && act.fails) throw new Failure(act.fails);
            return found ? [] : [event, ...(act.timer ? [{ timer: { when: "1h", events: event } }] : [])];
          },
        });
      } else if (act.undo) p.onFailure(act.undo, does(act.undo, act, last));
      else if (act.wait) {
        const event = await (limit ? p.wait(act.wait, limit) : p.wait(act.wait));
        if (!event && act.else) throw new Failure(act.else);
        last = event?.data;
      } else if (act.row) {
        const { projection, key, where } = act.row;
        last = await (limit ? p.waitRow(projection, key, where, limit) : p.waitRow(projection, key, where));
        if (last === undefined && act.else) throw new Failure(act.else);
      } else if (act.now) last = Math.floor(p.now().getTime() / 1_000);
      else if (act.fail) throw new Failure(act.fail);
      else if (!p.begun.type.endsWith(".Begun")) await p.restart(act.restart);
      if (crash && first(i, p.begun.stream, p.begun.id)) throw lost;
    }
  };
  return [function_, steps];
}

/** Performs the handler action that a case specifies. */
function handle(does: Arguments): Arguments {
  const {
    throw: thrown,
    park,
    retry,
    ...rest
  } = parse(stringify(does).replaceAll("…", "x".repeat(does.size ?? 0))) as Arguments;
  if (thrown !== undefined) throw new Error(thrown);
  if (park !== undefined) throw new Park(park);
  if (retry !== undefined) throw new RetryIn(retry);
  return rest.return;
}

/** Fails unless everything in `want` is in `got`. */
function assertSees(want: unknown, got: unknown, place: string): void {
  if (typeof want !== "object" || want === null) {
    assert.deepEqual(got ?? null, want ?? null, place);
    return;
  }
  if (Array.isArray(want)) assert.equal((got as unknown[]).length, want.length, `${place}: ${stringify(got)}`);
  for (const [name, member] of Object.entries(want))
    assertSees(member, (got as Record<string, unknown>)[name], `${place}: ${name}`);
}

const faulty = await FaultyNodes.start();
after(() => faulty.stop());

// Load all cases before declaring a suite, because `after` runs as soon as the declared suites have finished.
const files = (await readdir(folder)).filter((name) => name.endsWith(".json"));
const texts = await Promise.all(files.map((file) => readFile(new URL(file, folder), "utf8")));
texts.push(await faulty.ask("/generated", "{}"));
for (const [i, file] of [...files, "generated"].entries()) {
  const cases = parse(texts[i] as string) as Case[];
  describe(file, () => {
    for (const one of cases) {
      test(one.name, { timeout: 120_000 }, async () => {
        const { attempt_timeout = "3s", retry_for = "30s", ...options } = one.client ?? {};
        const settings = {
          ...(await faulty.begin(stringify(one))),
          ...optionsOf(options),
          attemptTimeout: milliseconds(attempt_timeout),
          retryFor: milliseconds(retry_for),
        };
        const cairn = new Cairn(settings);
        const other = new Cairn(settings);
        await new Program(cairn, other, faulty, await mkdtemp(join(tmpdir(), "cairn-cases-"))).run(one.steps);
        cairn.close();
        other.close();
      });
    }
  });
}
