import type * as api from "./api.js";
import type { AnyEvent, NewEvent, Recorded } from "./events.js";
import { type ProcessOptions, workerOf } from "./process.js";
import type { Process } from "./processapi.js";
import { Program } from "./processprogram.js";
import { Run, type Worker } from "./processrun.js";
import { Park, resultOf } from "./settling.js";

/** A line that `cairn process test` answers. feature/process/DESIGN.md describes it. */
interface Answer {
  error?: string;
  events?: Recorded[];
  now: string;
  delivery?: { position: number; fence: number; attempt: number; key?: string };
  left?: string;
  problems?: { position: number; reason: string }[];
  reply?: api.ProcessReply;
}

/** Ends the programs of tests that nobody has closed. */
const forgotten = new FinalizationRegistry<Program>((program) => program.close());

/**
 * Runs processes without a cluster, for tests. The events are in memory, and the clock is moved on by the test.
 * It starts `cairn process test`, which has the rules of the nodes: from PATH, or the program that CAIRN_BIN names.
 *
 * The worker crashes after the first steps and waits that a process has stored, and goes on from there. So a function
 * that depends on the time or on chance outside of steps is found here.
 */
export class ProcessTest<B extends AnyEvent = AnyEvent, H extends AnyEvent = AnyEvent> {
  readonly #program = new Program();
  readonly #streams = new Map<string, Recorded[]>();
  /** Of the last attempt of each delivery that is not done, by its position. */
  readonly #errors = new Map<number, unknown>();
  #worker: Worker;
  #begun: Promise<unknown> | undefined;
  /** Calls run processes one after the other, because each of them would get the same delivery. */
  #turn: Promise<unknown> = Promise.resolve();
  #handling = false;

  /** The arguments are those of `process`. */
  constructor(name: string, run: (p: Process<B, H>) => Promise<unknown>, options: ProcessOptions<B, H>) {
    this.#worker = workerOf(name, run, options);
    forgotten.register(this, this.#program);
  }

  /**
   * Appends events, and runs the processes that they wake until all wait or have ended. It throws the error of a
   * process that is to be tried again later, or needs a person.
   */
  async append(...events: NewEvent[]): Promise<void> {
    await this.#ask({ append: events.map(({ stream = "test", data = null, ...rest }) => ({ ...rest, stream, data })) });
    await this.#goOn();
  }

  /** Moves the clock on, for a duration such as `15m`. Whatever falls due happens in its order. Throws as `append` does. */
  advance(duration: string): Promise<void> {
    const done = this.#turn.then(() => this.#run(duration));
    this.#turn = done.catch(() => undefined);
    return done;
  }

  /**
   * Plays a deploy: from now on a new worker runs this function. Without options, they stay as they are. Processes that
   * sleep meet the new function when they wake.
   */
  async deploy<B2 extends AnyEvent = B, H2 extends AnyEvent = H>(
    run: (p: Process<B2, H2>) => Promise<unknown>,
    options?: ProcessOptions<B2, H2>,
  ): Promise<void> {
    const { name, definition } = this.#worker;
    const worker = workerOf(name, run, options ?? (definition as ProcessOptions<B2, H2>));
    await this.#ask({ define: { name, ...worker.definition } });
    this.#worker = worker;
  }

  /** Has a row fulfil the condition of each wait for it, from now on. Runs the processes and throws as `append` does. */
  async setRow(projection: string, key: string, state: unknown): Promise<void> {
    await this.#ask({ row: { projection, key, state } });
    await this.#goOn();
  }

  /** Has the processes go on that wait for a person, as `cairn process retry` does. Throws as `append` does. */
  async retry(): Promise<void> {
    await this.#ask({ retry: true });
    await this.#goOn();
  }

  /** Returns the time of the test's clock. */
  async now(): Promise<Date> {
    return new Date((await this.#ask({ append: [] })).now);
  }

  /** Returns the events of a stream, such as `fulfil-7` for the process of `order:7`. */
  events(stream: string): Recorded[] {
    return [...(this.#streams.get(stream) ?? [])];
  }

  /** Ends the program at once. Otherwise it ends when the test is no longer used, or with this program. */
  close(): void {
    this.#program.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  /** Runs what is due now. A step may call this: the events are handed out after its function was left. */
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
    this.#errors.delete(position);
    const outcome = await new Run(this.#worker, delivery, send).run().then(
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
