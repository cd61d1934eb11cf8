// The application of the release checker for the TypeScript client. It mirrors the Go files, and child.go describes its input
// and output. Its types are in comments, so that Node.js runs it without a compiler.
import { createInterface } from "node:readline";
import { aggregate, Cairn, Failure, GuardFailed, OutcomeUnknown, Park, Problem } from "../../../clients/typescript/dist/index.js";

/**
 * @import { NewEvent, Process, Recorded, Step } from "../../../clients/typescript/dist/index.js"
 * @typedef {"Deposited" | "Refunded" | "Scanned" | "Placed" | "Charged" | "Paid"} Kind The kinds that this file names.
 * @typedef {Record<Kind, { type: string, path: string[], scale: number }>} Forms
 * @typedef {{ prefix: string, forms: Forms, pins: Record<string, number>, hears: string[], index: string }} Code
 * @typedef {Code & { id: string, nodes: string[] }} Deployment
 * @typedef {"append" | "schedule" | "refund" | "read" | "list" | "define" | "spend" | "review" | "work" | "retire"} Op
 * @typedef {{ note?: number, omit?: string, delay?: number, key?: string, query?: boolean, cached?: boolean }} Options
 * @typedef {{ threshold: number, former_threshold: number } & Record<"releases" | "authorises" | "notifies" | "marked" | "removes" | "strict", boolean>} Version
 * @typedef {Parameters<Cairn["defineProjection"]>[1]} Definition
 * @typedef {{ fields?: Record<string, string>, projection: string, definition: Definition, row_scale: number, workflow: Version }} Arguments
 * @typedef {Options & Arguments & { op: Op, stream: string, kind: Kind, amount: number }} Command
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
  encode({ kind, stream, amount, note = 0, omit = "", fields }) {
    const event = { stream, type: this.forms[kind].type, tags: [`of:${stream}`] };
    if (kind === "Scanned") {
      return { ...event, content_type: "application/octet-stream", data_base64: Buffer.of(0xff, amount).toString("base64") };
    }
    const data = this.data(kind, amount, "n".repeat(note));
    delete data[omit];
    return { ...event, data: { ...data, ...fields } };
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

  /** @param {Command} command */
  async define(command) {
    await this.cairn.defineProjection(command.projection, command.definition);
    return "ok";
  }

  /** @param {Command} command */
  async spend(command) {
    /** @type {(wallet: { balance: number }) => NewEvent[]} */
    const decide = (wallet) => (wallet.balance < command.amount * command.row_scale ? [] : [this.encode(command)]);
    const { state, appended } = await this.cairn.decide({ row: { projection: command.projection, key: command.stream }, decide });
    return `${appended ? 1 : 0} withdrawals from ${state.balance / command.row_scale}`;
  }

  /** @param {Command} command */
  async review({ workflow }) {
    const { prefix } = this.code;
    const hears = ["Approved", "Rejected", "Settled", "Bounced"].map((answer) => prefix + answer);
    const refunds = { key: "refund", begins: `${prefix}Requested`, hears };
    await this.cairn.defineProcess(`${prefix}refunds`, refunds);
    const removed = workflow.removes ? ["Authorised", "Voided"] : [];
    const options = { ...refunds, strict: workflow.strict, removed, signal: this.stop.signal, interrupted: () => {}, failed: () => {} };
    this.workers = [this.cairn.process(`${prefix}refunds`, (p) => this.payOut(p, workflow), options).catch((error) => error)];
    return "ok";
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

  /** @param {Process} p @param {Version} version */
  async payOut(p, version) {
    const { prefix } = this.code;
    /** @type {(type: string) => (step: Step) => Promise<boolean>} */
    const effect = (type) => async (step) => {
      await this.cairn.append(p.begun.stream, { type, data: {} }, { key: step.key });
      return true;
    };
    await p.do("Reserved", effect("Reserved"));
    if (version.releases) p.onFailure("Released", effect("Released"));
    if (version.authorises && (!version.marked || (await p.fromNowOn("authorise")))) {
      await p.do("Authorised", effect("Authorised"));
      p.onFailure("Voided", effect("Voided"));
    }
    const keepsFormer = version.former_threshold && !(await p.fromNowOn("threshold"));
    if (Object(p.begun.data).amount > (keepsFormer ? version.former_threshold : version.threshold)) {
      const answer = await p.named("approval").wait([`${prefix}Approved`, `${prefix}Rejected`], "1h");
      if (!answer || answer.type === `${prefix}Rejected`) throw new Failure("not approved");
    }
    await p.do("Paid", effect("Paid"));
    if (version.notifies) await p.do("Notified", effect("Notified"));
    const settlement = await p.named("settlement").wait([`${prefix}Settled`, `${prefix}Bounced`]);
    if (settlement.type === `${prefix}Bounced`) throw new Failure("bounced");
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
  if (error instanceof GuardFailed) return `rejected: ${error.document.message}`;
  return error instanceof Problem ? `error: ${error.code}: ${error}` : `error: ${error}`;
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
