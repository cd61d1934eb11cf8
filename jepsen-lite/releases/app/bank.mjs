// The application of the release checker for the TypeScript client. It mirrors bank.go, and child.go describes its input
// and output. Its types are in comments, so that Node.js runs it without a compiler.
import { createInterface } from "node:readline";
import { aggregate, Cairn, GuardFailed, OutcomeUnknown, Park } from "../../../clients/typescript/dist/index.js";

/**
 * @import { NewEvent, Process, Recorded } from "../../../clients/typescript/dist/index.js"
 * @typedef {"Deposited" | "Refunded" | "Scanned" | "Placed" | "Charged" | "Paid"} Kind The kinds that this file names.
 * @typedef {Record<Kind, { type: string, path: string[], scale: number }>} Forms
 * @typedef {{ prefix: string, forms: Forms, pins: Record<string, number>, hears: string[], index: string }} Code
 * @typedef {Code & { id: string, nodes: string[] }} Deployment
 * @typedef {"append" | "schedule" | "refund" | "read" | "list" | "work" | "retire"} Op
 * @typedef {{ note?: number, omit?: string, delay?: number, key?: string, query?: boolean, cached?: boolean }} Options
 * @typedef {Options & { op: Op, stream: string, kind: Kind, amount: number }} Command
 * @typedef {Record<Op, (command: Command) => Promise<string>>} Operations
 */

/** A running deployment. @implements {Operations} */
class Instance {
  stop = new AbortController();
  /** @type {Promise<unknown>[]} Each resolves to the error that has ended a worker. */
  workers = [];

  /** @param {Deployment} code */
  constructor(code) {
    this.code = code;
    this.forms = code.forms;
    this.cairn = new Cairn({ nodes: code.nodes, schemas: code.pins, attemptTimeout: 15_000, retryFor: 60_000 });
    /** @type {{ begin: () => string[], fold: (state: string[], event: Recorded) => string[] }} */
    this.model = { begin: () => [], fold: (state, event) => [...state, this.describe(event)] };
    this.aggregate = aggregate(this.model);
  }

  /** @param {Kind} kind @param {number} amount @returns {Record<string, unknown>} */
  data(kind, amount, note = "") {
    const { path, scale } = this.forms[kind];
    const nested = path.reduceRight((value, field) => ({ [field]: value }), /** @type {{}} */ (amount * scale));
    return { ...nested, currency: "EUR", note };
  }

  /** @param {Command} command @returns {NewEvent} */
  encode({ kind, stream, amount, note = 0, omit = "" }) {
    const event = { stream, type: this.forms[kind].type, tags: [`of:${stream}`] };
    if (kind === "Scanned") {
      return { ...event, content_type: "application/octet-stream", data_base64: Buffer.of(0xff, amount).toString("base64") };
    }
    const data = this.data(kind, amount, "n".repeat(note));
    delete data[omit];
    return { ...event, data };
  }

  /** @param {Kind} kind @param {unknown} data */
  amount(kind, data) {
    const { path, scale } = this.forms[kind];
    const value = path.reduce((object, field) => Object(object)[field], data);
    return typeof value === "number" ? value / scale : 0;
  }

  /** @param {Recorded} event @returns {string} */
  describe(event) {
    const kind = /** @type {Kind[]} */ (Object.keys(this.forms)).find((kind) => this.forms[kind].type === event.type);
    if (!kind) return `unknown ${event.type}`;
    if (event.erased) return `${kind} erased`;
    if (kind === "Scanned") return `${kind} ${Buffer.from(event.data_base64 ?? "", "base64").toString("hex")}`;
    return `${kind} ${this.amount(kind, event.data)}`;
  }

  /** @param {Command} command */
  async append(command) {
    await this.cairn.append(command.stream, this.encode(command), { key: command.key });
    return "ok";
  }

  /** @param {Command} command */
  async schedule(command) {
    await this.cairn.appendAt(`${command.delay}ms`, command.stream, this.encode(command), { key: command.key });
    return "ok";
  }

  /** @param {Command} command */
  async refund(command) {
    const query = [{ types: [this.forms.Deposited.type, this.forms.Refunded.type], tags: [`of:${command.stream}`] }];
    /** @type {(state: string[]) => NewEvent[]} */
    const decide = (state) => (state.includes(`Refunded ${command.amount}`) ? [] : [this.encode(command)]);
    const { state, appended } = await this.cairn.decide({
      ...(command.query ? { query } : { streams: [command.stream] }),
      ...(command.cached ? { aggregate: this.aggregate } : this.model),
      decide,
    });
    return `${appended ? 1 : 0} refunds after ${state.join(", ")}`;
  }

  /** @param {Command} command */
  async read(command) {
    const lines = [];
    for await (const event of this.cairn.read(command.stream)) lines.push(this.describe(event));
    return lines.join(", ");
  }

  async list() {
    const lines = [];
    /** @type {{ index: string, limit: number, after?: string }} */
    const options = { index: this.code.index, limit: 4 };
    for (;;) {
      const page = await this.cairn.rowsPage(`${this.code.prefix}accounts`, options);
      lines.push(...page.rows.map((row) => `${row.key} ${Object(row.state).balance}`));
      if (!page.next) return lines.join(", ");
      options.after = page.next;
    }
  }

  async work() {
    const { prefix, hears } = this.code;
    const orders = { key: "of", begins: this.forms.Placed.type, hears };
    await this.cairn.defineProcess(`${prefix}fulfil`, orders);
    // Outages and parked workflows are expected.
    const options = { signal: this.stop.signal, interrupted: () => {}, failed: () => {} };
    /** @type {(event: Recorded) => NewEvent} */
    const reward = (event) => ({ stream: `${prefix}rewards`, type: "Rewarded", data: { text: this.describe(event) } });
    this.workers = [
      this.cairn.process(`${prefix}fulfil`, (p) => this.fulfil(p), { ...orders, ...options }),
      this.cairn.work(`${prefix}rewards`, reward, options),
    ].map((worker) => worker.catch((error) => error));
    return "ok";
  }

  async retire() {
    this.stop.abort();
    const early = (await Promise.all(this.workers)).find((error) => error !== this.stop.signal.reason);
    this.cairn.close();
    if (early) throw early;
    return "ok";
  }

  /** @param {Process} p */
  async fulfil(p) {
    const order = p.begun.stream;
    const charged = await p.do(this.forms.Charged.type, async (step) => {
      await this.cairn.append(`gateway-${order}`, { type: "CardCharged", data: {} }, { key: step.key });
      if (order.endsWith("stalled") && !(await this.cairn.head(`cleared-${order}`))) throw new Park("stalled");
      return this.data("Charged", this.amount("Placed", p.begun.data));
    });
    const paid = await p.wait(this.forms.Paid.type, order.endsWith("unpaid") ? "1s" : "1h");
    const outcome = paid ? this.describe(paid) : "timeout";
    const text = `${this.describe(p.begun)}, Charged ${this.amount("Charged", charged)}, ${outcome}`;
    await p.do("Closed", () => ({ text }));
  }
}

/** @type {Map<string, Instance>} */
const instances = new Map();

/** @type {(deployment: Deployment, command: Command) => Promise<string>} */
const perform = async (deployment, command) => {
  const instance = instances.get(deployment.id) ?? new Instance(deployment);
  if (command.op === "retire") instances.delete(deployment.id);
  else instances.set(deployment.id, instance);
  return instance[command.op](command);
};

/** @type {(error: unknown) => string} */
const failure = (error) => {
  if (error instanceof OutcomeUnknown) return "error: the outcome is unknown";
  return error instanceof GuardFailed ? `rejected: ${error.document.message}` : `error: ${error}`;
};

console.warn = () => {}; // workers are expected to add type names to the workflow
console.log("{}");
for await (const line of createInterface({ input: process.stdin })) {
  const { id, deployment, command } = JSON.parse(line);
  void perform(deployment, command)
    .catch(failure)
    .then((result) => console.log(JSON.stringify({ id, result })));
}
process.exit();
