// Converts a process's events into time spans: steps, waits and failed attempts. feature/process/DESIGN.md describes
// the events. This module does not access the DOM.
import { at, isAfter } from "./words.js";

/**
 * @typedef {import("./feed.js").Event} Event
 * @typedef {{ time: string, reason: string, position: number }} Attempt a failed attempt
 * @typedef {{ kind: "Start" | "Step" | "Undo" | "Wait" | "Operator" | "End", name: string, from: string, to: string, position: number,
 *   outcome: string, tone: import("./badge.js").Tone, remark?: string, result?: any, received?: string | undefined, attempts: Attempt[] }} Span
 *   to: "" = in progress; received: the type of the event that a wait returned
 */

/** @type {Record<string, string>} */
const commands = { cancel: "Cancelled", end: "Terminated", wake: "Woken", retry: "Retried", rerun: "Rerun" };

const unnamed = "The next step";

/**
 * Returns the step that a failure reason names. All clients prefix a step's error with its type, and Python prefixes that
 * with an exception class.
 * @param {string} reason
 */
function stepIn(reason) {
  const [, name] = /^(?:StepError: )?([^\s:]+): /.exec(reason) ?? [];
  return name && !/(Error|Exception|^panic|^cairn)$/.test(name) ? name : undefined;
}

/** Returns a span of zero duration. @param {Event} event @param {Span["kind"]} kind @param {string} name @returns {Span} */
const point = ({ time, position }, kind, name) => ({
  kind,
  name,
  from: time,
  to: time,
  position,
  outcome: "",
  tone: "plain",
  attempts: [],
});

/** Returns what a wait is waiting for, from the event's data or metadata. @param {Event} event */
function waitName({ data, meta }) {
  const types = data?.for ?? meta?.for ?? [];
  if (meta?.row) return `Row ${meta.row.key} of ${meta.row.projection}`;
  return types.length > 0 ? types.join(" or ") : "Sleep";
}

/** Builds spans from a process's events, in order. */
class Spans {
  /** @type {Span[]} */
  all = [];
  /** The wait or step that has started and has no outcome yet. @type {Span | null} */
  open = null;
  /** The end time of the previous span. */
  since = "";

  /** @param {string} name of the definition @param {Event[]} heard */
  constructor(name, heard) {
    this.name = name;
    this.heard = heard;
  }

  /** @param {Event} event */
  take(event) {
    const { type, data, meta } = event;
    const own = type.startsWith(`${this.name}.`) ? type.slice(this.name.length + 1) : "";
    const step = meta?.undoes || this.open?.kind === "Undo" ? "Undo" : "Step";
    this.since ||= event.time;
    switch (own) {
      case "Begun": {
        const isRerun = data?.rerun || event.data_preview?.startsWith('{"rerun":');
        if (isRerun) return this.#end(event, "Start", "New run", { from: event.time });
        const name = data?.state === undefined ? (this.#typeAt(data?.after) ?? "Started") : "Restarted";
        return this.#end(event, "Start", name, { from: event.time });
      }
      case "Waiting":
        return this.#begin(event, "Wait", waitName(event), data?.until ? `The deadline is ${at(data.until)}.` : "");
      case "Waited":
        return this.#end(event, "Wait", waitName(event), {
          from: this.open?.from ?? event.time,
          ...this.#waited(event),
        });
      case "Started":
        return this.#begin(event, step, data?.step ?? "A step", meta?.repeatable ? "" : "It can't be repeated.");
      case "NotDone":
        return this.#end(event, step, "A step", { outcome: "did not run" });
      case "Failed":
        return this.#end(event, step, data?.step ?? "A step", {
          outcome: "failed",
          tone: "bad",
          remark: data?.failure ?? event.data_preview,
        });
      case "Ended":
        return this.#end(event, "End", "Finished", { from: event.time, ...ending(event) });
      case "Reached":
        return;
      default:
        return this.#end(event, step, type, { outcome: "done", tone: step === "Undo" ? "warn" : "good", result: data });
    }
  }

  /** @param {number} position */
  #typeAt(position) {
    return this.heard.find((event) => event.position === position)?.type;
  }

  /** Returns the outcome of a wait. @param {Event} event @returns {Partial<Span>} */
  #waited(event) {
    const { data, erased } = event;
    if (erased) return { outcome: "finished" };
    if (data?.heard) {
      const received = this.#typeAt(data.heard);
      return { outcome: `received ${received ?? "its event"}`, tone: "good", received };
    }
    if (data?.state !== undefined || event.data_size !== undefined)
      return { outcome: "condition met", tone: "good", result: data?.state };
    const isSleep = (this.open?.name ?? waitName(event)) === "Sleep";
    return isSleep ? { outcome: "finished", tone: "good" } : { outcome: "timed out", tone: "warn" };
  }

  /** @param {Event} event @param {Span["kind"]} kind @param {string} name @param {string} remark */
  #begin(event, kind, name, remark) {
    if (this.open?.kind === kind && this.open.name === name) return; // the process was woken and is still waiting
    this.#breakOff(event);
    const outcome = kind === "Wait" ? "waiting" : "started";
    this.open = { ...point(event, kind, name), to: "", outcome, tone: "going", remark };
    this.all.push(this.open);
  }

  /**
   * Closes the open span, or adds a span that starts where the previous one ended.
   * @param {Event} event
   * @param {Span["kind"]} kind
   * @param {string} name
   * @param {Partial<Span>} how
   */
  #end(event, kind, name, how) {
    const end = { to: event.time, position: event.position, tone: /** @type {const} */ ("plain"), ...how };
    if (this.open?.kind === kind) Object.assign(this.open, end);
    else {
      this.#breakOff(event);
      this.all.push({ ...point(event, kind, name), from: this.since, ...end });
    }
    this.open = null;
    this.since = event.time;
  }

  /** Closes the open wait or step, because another event interrupted it. @param {Event} event */
  #breakOff({ time }) {
    if (!this.open) return;
    const cancel = this.heard.findLast(
      (one) => one.data?.cancel && isAfter(one.time, this.open?.from ?? "") && !isAfter(one.time, time),
    );
    this.since = cancel?.time ?? time;
    Object.assign(this.open, {
      to: this.since,
      outcome: this.open.kind === "Wait" ? "interrupted" : "no outcome",
      tone: "plain",
    });
  }
}

/** @param {Event} event @returns {Partial<Span>} */
function ending({ data, data_preview: begin, meta, erased }) {
  const failure = data?.failure ?? begin; // only a failure makes the data long
  if (erased) return { outcome: "finished" };
  if (meta?.told) return { outcome: "terminated", tone: "warn", remark: failure };
  return failure === undefined
    ? { outcome: "completed", tone: "good" }
    : { outcome: "failed", tone: "bad", remark: failure };
}

/** Returns the span for an operator command, if the event records one. @param {Event} event @returns {Span[]} */
function told(event) {
  const { meta, data, by } = event;
  const name = commands[meta?.told?.to];
  if (!name) return [];
  const reason = meta.told.to === "cancel" ? data?.cancel : undefined;
  return [
    {
      ...point(event, "Operator", `${name} by ${by ? `token ${by}` : "an operator"}`),
      remark: reason ?? `It ${meta.told.done}.`,
    },
  ];
}

/**
 * @param {string} name of the definition
 * @param {Event[]} events of the process's stream, oldest first
 * @param {Event[]} heard the events of other streams that have its tag
 * @param {Attempt[]} attempts oldest first
 * @returns {Span[]} in the order in which they began; the end comes last
 */
export function spansOf(name, events, heard, attempts) {
  const spans = new Spans(name, heard);
  for (const event of events) spans.take(event);
  const { all } = spans;
  for (const attempt of attempts) {
    // Nodes do not record which step failed. Attribute the attempt to the next step with an outcome, or to one still
    // open.
    const isOpenThen = (/** @type {Span} */ { to }) => to === "" || !isAfter(attempt.time, to);
    let span = all.find((one) => isOpenThen(one) && !isAfter(one.from, attempt.time) && one.kind !== "End");
    if (!span) {
      const from = all.findLast((one) => !isOpenThen(one))?.to ?? attempt.time;
      const next = all.find(isOpenThen);
      const { position } = attempt;
      span = {
        kind: "Step",
        name: unnamed,
        from,
        to: next?.from ?? "",
        position,
        outcome: "incomplete",
        tone: "warn",
        attempts: [],
      };
      all.splice(next ? all.indexOf(next) : all.length, 0, span);
    }
    if (span.name === unnamed) span.name = stepIn(attempt.reason) ?? unnamed;
    span.attempts.push(attempt);
  }
  const commanded = [...events, ...heard].filter(({ type }) => type !== `${name}.Ended`).flatMap(told);
  for (const span of commanded.sort((a, b) => a.position - b.position)) {
    const next = all.findIndex((one) => one.kind !== "Operator" && !isAfter(span.from, one.from));
    all.splice(next < 0 ? all.length : next, 0, span);
  }
  return all;
}
