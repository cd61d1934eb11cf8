import { workerOf } from "./process.js";
import { Program } from "./processprogram.js";
import { Run } from "./processrun.js";
import { Park, resultOf } from "./settling.js";
/** Ends the programs of tests that nobody has closed. */
const forgotten = new FinalizationRegistry((program) => program.close());
/**
 * Runs processes without a cluster, for tests. The events are in memory, and the clock is moved on by the test.
 * It starts `cairn process test`, which has the rules of the nodes: from PATH, or the program that CAIRN_BIN names.
 *
 * The worker crashes after the first steps and waits that a process has stored, and goes on from there. So a function
 * that depends on the time or on chance outside of steps is found here.
 */
export class ProcessTest {
    #program = new Program();
    #streams = new Map();
    /** Of the last attempt of each delivery that is not done, by its position. */
    #errors = new Map();
    #worker;
    #begun;
    /** Calls run processes one after the other, because each of them would get the same delivery. */
    #turn = Promise.resolve();
    #handling = false;
    /** The arguments are those of `process`. */
    constructor(name, run, options) {
        this.#worker = workerOf(name, run, options);
        forgotten.register(this, this.#program);
    }
    /**
     * Appends events, and runs the processes that they wake until all wait or have ended. It throws the error of a
     * process that is to be tried again later, or needs a person.
     */
    async append(...events) {
        await this.#ask({ append: events.map(({ stream = "test", data = null, ...rest }) => ({ ...rest, stream, data })) });
        await this.#goOn();
    }
    /** Moves the clock on, for a duration such as `15m`. Whatever falls due happens in its order. Throws as `append` does. */
    advance(duration) {
        const done = this.#turn.then(() => this.#run(duration));
        this.#turn = done.catch(() => undefined);
        return done;
    }
    /**
     * Plays a deploy: from now on a new worker runs this function. Without options, they stay as they are. Processes that
     * sleep meet the new function when they wake.
     */
    async deploy(run, options) {
        const { name, definition } = this.#worker;
        const worker = workerOf(name, run, options ?? definition);
        await this.#ask({ define: { name, ...worker.definition } });
        this.#worker = worker;
    }
    /** Has a row fulfil the condition of each wait for it, from now on. Runs the processes and throws as `append` does. */
    async setRow(projection, key, state) {
        await this.#ask({ row: { projection, key, state } });
        await this.#goOn();
    }
    /** Has the processes go on that wait for a person, as `cairn process retry` does. Throws as `append` does. */
    async retry() {
        await this.#ask({ retry: true });
        await this.#goOn();
    }
    /** Returns the time of the test's clock. */
    async now() {
        return new Date((await this.#ask({ append: [] })).now);
    }
    /** Returns the events of a stream, such as `fulfil-7` for the process of `order:7`. */
    events(stream) {
        return [...(this.#streams.get(stream) ?? [])];
    }
    /** Ends the program at once. Otherwise it ends when the test is no longer used, or with this program. */
    close() {
        this.#program.close();
    }
    [Symbol.dispose]() {
        this.close();
    }
    /** Runs what is due now. A step may call this: the events are handed out after its function was left. */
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
        this.#errors.delete(position);
        const outcome = await new Run(this.#worker, delivery, send).run().then((how) => ({ how }), (error) => {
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
