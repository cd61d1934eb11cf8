import type * as api from "./api.js";
import type { AnyEvent, NewEvent, Recorded } from "./events.js";
import { type ProcessOptions, workerOf } from "./process.js";
import type { Process } from "./processapi.js";
import { evaluateInTest, type Selected } from "./processdecide.js";
import { Program } from "./processprogram.js";
import { Run, type Worker } from "./processrun.js";
import { Park, resultOf } from "./settling.js";

/** A response line of `cairn process test`, as described in feature/process/DESIGN.md. */
interface Answer {
  error?: string;
  events?: Recorded[];
  now: string;
  delivery?: { position: number; fence: number; attempt: number; key?: string };
  left?: string;
  problems?: { position: number; reason: string }[];
  reply?: api.ProcessReply;
  selected?: Selected;
}

/** Stops the child processes of tests that were not closed. */
const forgotten = new FinalizationRegistry<Program>((program) => program.close());

/**
 * Tests processes without a cluster, with events in memory and a simulated clock. It runs `cairn process test`, from
 * CAIRN_BIN or the PATH, which applies the same rules as a node.
 *
 * It simulates a crash after each of a process's first steps and waits, so it detects a function that depends on the
 * clock or on random values outside steps.
 */
export class ProcessTest<B extends AnyEvent = AnyEvent, H extends AnyEvent = AnyEvent, A extends AnyEvent = AnyEvent> {
  readonly #program = new Program();
  readonly #streams = new Map<string, Recorded[]>();
  /** The last error of each unfinished delivery, by position. */
  readonly #errors = new Map<number, unknown>();
  #worker: Worker;
  #begun: Promise<unknown> | undefined;
  /** Serializes calls, because concurrent ones would receive the same delivery. */
  #turn: Promise<unknown> = Promise.resolve();
  #handling = false;

  /** The arguments are those of `process`. */
  constructor(name: string, run: (p: Process<B, H, A>) => Promise<unknown>, options: ProcessOptions<B, H>) {
    this.#worker = workerOf(name, run, options);
    forgotten.register(this, this.#program);
  }

  /**
   * Appends events, and runs the processes until all are waiting or finished. It throws the error of a process that is
   * parked or awaits a retry.
   */
  async append(...events: NewEvent[]): Promise<void> {
    await this.#ask({ append: events.map(({ stream = "test", data = null, ...rest }) => ({ ...rest, stream, data })) });
    await this.#goOn();
  }

  /** Advances the clock by a duration such as `15m`, firing timers in order. It throws like `append`. */
  advance(duration: string): Promise<void> {
    const done = this.#turn.then(() => this.#run(duration));
    this.#turn = done.catch(() => undefined);
    return done;
  }

  /**
   * Simulates a deployment of a new function, which sleeping processes use when they wake. By default, the options are
   * unchanged.
   */
  async deploy<B2 extends AnyEvent = B, H2 extends AnyEvent = H, A2 extends AnyEvent = A>(
    run: (p: Process<B2, H2, A2>) => Promise<unknown>,
    options?: ProcessOptions<B2, H2>,
  ): Promise<void> {
    const { name, definition, absoluteDates, strict, removed } = this.#worker;
    const unchanged = { ...definition, absoluteDates, strict, removed } as ProcessOptions<B2, H2>;
    const worker = workerOf(name, run, options ?? unchanged);
    await this.#ask({ define: { name, ...worker.definition } });
    this.#worker = worker;
  }

  /** Makes a row satisfy all current and future waits for it. It runs the processes and throws like `append`. */
  async setRow(projection: string, key: string, state: unknown): Promise<void> {
    await this.#ask({ row: { projection, key, state } });
    await this.#goOn();
  }

  /** Retries parked processes, as `cairn process retry` does. It throws like `append`. */
  async retry(): Promise<void> {
    await this.#ask({ retry: true });
    await this.#goOn();
  }

  /** Returns the simulated time. */
  async now(): Promise<Date> {
    return new Date((await this.#ask({ append: [] })).now);
  }

  /** Returns the events of a stream, such as `fulfil-7` for the process of `order:7`. */
  events(stream: string): Recorded[] {
    return [...(this.#streams.get(stream) ?? [])];
  }

  /** Stops the child process. Otherwise it stops when this object is garbage-collected or the application exits. */
  close(): void {
    this.#program.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  /** Runs the processes that are due. If a step calls this, they run after the step's own process is suspended. */
  async #goOn(): Promise<void> {
    if (!this.#handling) await this.advance("0s");
  }

  async #run(duration: string): Promise<void> {
    let answer = await this.#ask({ next: duration });
    while (answer.delivery) {
      this.#handling = true;
      await this.#handle(answer.delivery).finally(() => {
        this.#handling = false;
      });
      answer = await this.#ask({ next: answer.left ?? "0s" });
    }
    const [problem] = answer.problems ?? [];
    if (problem) throw this.#errors.get(problem.position) ?? new Park(problem.reason);
  }

  async #handle({ position, fence, attempt, key }: NonNullable<Answer["delivery"]>): Promise<void> {
    const { signal } = new AbortController();
    const delivery = { group: this.#worker.name, position, fence, attempt, key, log: "", signal };
    const send = async (report: api.ProcessReport) => (await this.#ask({ report })).reply as api.ProcessReply;
    const evaluate = evaluateInTest(async (select) => (await this.#ask({ select })).selected as Selected);
    this.#errors.delete(position);
    const outcome = await new Run(this.#worker, delivery, send, evaluate).run().then(
      (how) => ({ how }),
      (error: unknown) => {
        this.#errors.set(position, error);
        const { result: how, ...rest } = resultOf(error);
        return { how, ...rest };
      },
    );
    await this.#ask({ settle: { position, ...outcome } });
  }

  async #ask(request: object): Promise<Answer> {
    this.#begun ??= this.#exchange({ define: { name: this.#worker.name, ...this.#worker.definition } });
    await this.#begun;
    return this.#exchange(request);
  }

  async #exchange(request: object): Promise<Answer> {
    const answer = (await this.#program.ask(request)) as Answer;
    for (const event of answer.events ?? []) {
      const stream = this.#streams.get(event.stream) ?? [];
      this.#streams.set(event.stream, stream);
      stream.push(event);
    }
    if (answer.error) throw new TypeError(answer.error);
    return answer;
  }
}
