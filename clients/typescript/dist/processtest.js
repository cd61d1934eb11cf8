import { workerOf } from "./process.js";
import { evaluateInTest } from "./processdecide.js";
import { Program } from "./processprogram.js";
import { Run } from "./processrun.js";
import { Park, resultOf } from "./settling.js";
/** Stops the child processes of tests that were not closed. */
const forgotten = new FinalizationRegistry((program) => program.close());
/**
 * Tests processes without a cluster, with events in memory and a simulated clock. It runs `cairn process test`, from
 * CAIRN_BIN or the PATH, which applies the same rules as a node.
 *
 * It simulates a crash after each of a process's first steps and waits, so it detects a function that depends on the
 * clock or on random values outside steps.
 */
export class ProcessTest {
    #program = new Program();
    #streams = new Map();
    /** The last error of each unfinished delivery, by position. */
    #errors = new Map();
    #worker;
    #begun;
    /** Serializes calls, because concurrent ones would receive the same delivery. */
    #turn = Promise.resolve();
    #handling = false;
    /** The arguments are those of `process`. */
    constructor(name, run, options) {
        this.#worker = workerOf(name, run, options);
        forgotten.register(this, this.#program);
    }
    /**
     * Appends events, and runs the processes until all are waiting or finished. It throws the error of a process that is
     * parked or awaits a retry.
     */
    async append(...events) {
        await this.#ask({ append: events.map(({ stream = "test", data = null, ...rest }) => ({ ...rest, stream, data })) });
        await this.#goOn();
    }
    /** Advances the clock by a duration such as `15m`, firing timers in order. It throws like `append`. */
    advance(duration) {
        const done = this.#turn.then(() => this.#run(duration));
        this.#turn = done.catch(() => undefined);
        return done;
    }
    /**
     * Simulates a deployment of a new function, which sleeping processes use when they wake. By default, the options are
     * unchanged.
     */
    async deploy(run, options) {
        const { name, definition, absoluteDates, strict, removed } = this.#worker;
        const unchanged = { ...definition, absoluteDates, strict, removed };
        const worker = workerOf(name, run, options ?? unchanged);
        await this.#ask({ define: { name, ...worker.definition } });
        this.#worker = worker;
    }
    /** Makes a row satisfy all current and future waits for it. It runs the processes and throws like `append`. */
    async setRow(projection, key, state) {
        await this.#ask({ row: { projection, key, state } });
        await this.#goOn();
    }
    /** Retries parked processes, as `cairn process retry` does. It throws like `append`. */
    async retry() {
        await this.#ask({ retry: true });
        await this.#goOn();
    }
    /** Returns the simulated time. */
    async now() {
        return new Date((await this.#ask({ append: [] })).now);
    }
    /** Returns the events of a stream, such as `fulfil-7` for the process of `order:7`. */
    events(stream) {
        return [...(this.#streams.get(stream) ?? [])];
    }
    /** Stops the child process. Otherwise it stops when this object is garbage-collected or the application exits. */
    close() {
        this.#program.close();
    }
    [Symbol.dispose]() {
        this.close();
    }
    /** Runs the processes that are due. If a step calls this, they run after the step's own process is suspended. */
    async #goOn() {
        if (!this.#handling)
            await this.advance("0s");
    }
    async #run(duration) {
        let answer = await this.#ask({ next: duration });
        while (answer.delivery) {
            this.#handling = true;
            await this.#handle(answer.delivery).finally(() => {
                this.#handling = false;
            });
            answer = await this.#ask({ next: answer.left ?? "0s" });
        }
        const [problem] = answer.problems ?? [];
        if (problem)
            throw this.#errors.get(problem.position) ?? new Park(problem.reason);
    }
    async #handle({ position, fence, attempt, key }) {
        const { signal } = new AbortController();
        const delivery = { group: this.#worker.name, position, fence, attempt, key, log: "", signal };
        const send = async (report) => (await this.#ask({ report })).reply;
        const evaluate = evaluateInTest(async (select) => (await this.#ask({ select })).selected);
        this.#errors.delete(position);
        const outcome = await new Run(this.#worker, delivery, send, evaluate).run().then((how) => ({ how }), (error) => {
            this.#errors.set(position, error);
            const { result: how, ...rest } = resultOf(error);
            return { how, ...rest };
        });
        await this.#ask({ settle: { position, ...outcome } });
    }
    async #ask(request) {
        this.#begun ??= this.#exchange({ define: { name: this.#worker.name, ...this.#worker.definition } });
        await this.#begun;
        return this.#exchange(request);
    }
    async #exchange(request) {
        const answer = (await this.#program.ask(request));
        for (const event of answer.events ?? []) {
            const stream = this.#streams.get(event.stream) ?? [];
            this.#streams.set(event.stream, stream);
            stream.push(event);
        }
        if (answer.error)
            throw new TypeError(answer.error);
        return answer;
    }
}
