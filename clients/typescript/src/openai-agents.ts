// A session for @openai/agents: import { CairnSession } from "cairn-events/openai-agents".
import { createHash } from "node:crypto";
import {
  type AgentInputItem,
  getCurrentTrace,
  type RunContext,
  type RunContextAwareSession,
  type SessionHistoryTransactionArgs,
  type SessionHistoryTransactionAwareSession,
} from "@openai/agents";
import type { Condition } from "./api.js";
import { SinceRead } from "./erasures.js";
import { CairnError, ConditionFailed, IdReused, NotFound } from "./errors.js";
import type { NewEvent, Recorded } from "./events.js";
import { type AppendOptions, Cairn } from "./index.js";
import { approved, canonical, hasResult, type ItemData, itemOf, resultOf, textOf } from "./openaiitems.js";
import { currentAgent, saidBy } from "./openaisaid.js";
import { overtaken } from "./overtaken.js";
import { appendParts, fits, joined, part } from "./parts.js";
import { durationOf, saidIn } from "./said.js";
import { requireLinearizable } from "./session.js";
import { newId } from "./uuid.js";

type SessionEvent =
  | { type: "ItemAdded"; data: ItemData }
  | { type: "ItemsRemoved"; data: { count: number; key?: string } }
  | { type: "SessionCleared" | typeof part; data?: { key?: string } | null };

/** The byte budget of one append, below the nodes' limit of 2 MiB. Items that exceed it are first stored in chunks. */
const mostBytes = 2_000_000;
/** The estimated bytes of an event, excluding its conversation item, stream name and transcript. */
const fewestBytes = 250;

export interface CairnSessionOptions {
  /** The category of the stream. By default, session 7 is the stream `openai-7`. */
  category?: string;
  /** Tags such as `customer:4001` for all further events of the session, so that an erasure by tag covers them. */
  tags?: readonly string[];
  /** The correlation ID of the conversation, which later runs keep. Default: the name of the stream. */
  correlationId?: string;
  /** The ID of the event that caused the run. */
  causationId?: string;
  /**
   * Pass `step.key` if the agent runs in a process step, and create a new session for each attempt. A retry then starts
   * from the history before the first attempt, and replaces that attempt's items unless another run has continued the
   * session.
   */
  key?: string;
}

interface History {
  /** The events that added the conversation items, oldest first. */
  readonly added: Recorded<{ type: string; data: ItemData }>[];
  readonly items: AgentInputItem[];
  /** The events that were read and that modify the history, newest first. */
  readonly changed: Recorded[];
  /** The version of the session's stream, or 0 if the stream does not exist. */
  readonly version: number;
  readonly position: number;
}

/** The session as a retried workflow step sees it, with the earlier attempts' items hidden, until the retry first writes. */
interface Redo {
  /** The items as this attempt sees them. */
  shown: AgentInputItem[];
  /** The history that earlier attempts left. */
  readonly stored: History;
  /** The stream version of the first event that an earlier attempt of the step appended. */
  readonly first: number;
}

/** The runner's context, which is empty if the application calls the session directly. */
type Run = Partial<Pick<RunContext, "usage">>;

/** Events with these types change the history. */
const changes = ["ItemAdded", "ItemsRemoved", "SessionCleared"];

/**
 * Stores a conversation as a stream, such as `openai-7`, with one event per item. Removed and cleared items remain in
 * the log until the stream is deleted.
 *
 * If two agents continue a session concurrently, the second throws {@link ConditionFailed}, because it has not seen the
 * first one's items. It requires read and append permissions for `openai-*`.
 */
export class CairnSession implements RunContextAwareSession, SessionHistoryTransactionAwareSession {
  /** Makes the runner pass its context to each call. */
  readonly acceptsRunContext = true as const;
  readonly #id: string;
  readonly #cairn: Cairn;
  readonly #sinceRead: SinceRead;
  readonly #stream: string;
  readonly #tags: Set<string>;
  #caseId: string | undefined;
  /** True once the session's tags and correlation ID have been read from a stored event. */
  #hasLearned = false;
  readonly #causationId: string | undefined;
  readonly #key: string | undefined;
  /** Resolves once the items that earlier attempts of this workflow step stored have been read. */
  #beginning: Promise<void> | undefined;
  #redo: Redo | undefined;
  /**
   * Conversation items that an earlier attempt of this process step stored, and that the retry has not added again yet.
   * They cannot be replaced, because another run has since changed the session, so `addItems` skips their duplicates.
   */
  #earlier: AgentInputItem[] = [];
  /** The position of the last append in each SDK trace. Compaction needs it, because the SDK passes it no run context. */
  readonly #traces = new WeakMap<object, number>();
  /** The stream is known to have existed. If it is deleted, the run must not recreate it. */
  #begun = false;
  /** The limit of the last `getItems` call, or 0. */
  #asked = 0;
  /** The position of the last event read. A write by this object clears it. */
  #seen: number | undefined;
  /**
   * By run, the position of the last event that it has seen, or -1 after a conflict. A run is identified by its usage
   * object, which agents that it calls as tools share.
   */
  readonly #runs = new WeakMap<object, number>();
  /** The time of the last read or write, in milliseconds. */
  #since = Date.now();

  /** Passing a string as `options` is short for `{ category }`. */
  constructor(id: string = newId(), cairn: Cairn = new Cairn(), options: string | CairnSessionOptions = {}) {
    if (id === "") throw new TypeError('the id of a session can\'t be "": is a variable empty?');
    const given: CairnSessionOptions = typeof options === "string" ? { category: options } : options;
    this.#id = id;
    requireLinearizable(cairn);
    this.#cairn = cairn;
    this.#sinceRead = new SinceRead(cairn);
    this.#stream = `${given.category ?? "openai"}-${id}`;
    this.#tags = new Set(given.tags);
    this.#caseId = given.correlationId;
    this.#causationId = given.causationId;
    this.#key = given.key;
  }

  async getSessionId(): Promise<string> {
    return this.#id;
  }

  async getItems(limit: number = Number.POSITIVE_INFINITY, { usage: run }: Run = {}): Promise<AgentInputItem[]> {
    if (limit < 0) return [];
    await this.#begin();
    const redo = this.#redo;
    if (redo) await this.#before(redo.first); // throws if the history has since been erased
    const { items, version, position } = redo
      ? { ...redo.stored, items: structuredClone(redo.shown) }
      : await this.#last(limit);
    this.#begun = version > 0;
    this.#asked = limit;
    this.#seen = position;
    // Keep the first position: the runner may read again before it writes, but its model has not seen the newer items.
    if (run && (this.#runs.get(run) ?? -1) < 0) this.#runs.set(run, position);
    this.#since = Date.now();
    return items.slice(Math.max(items.length - limit, 0));
  }

  /** If the session runs in a workflow step, reads what the step's earlier attempts stored. It does so only once. */
  async #begin(): Promise<void> {
    if (this.#key === undefined) return;
    this.#beginning ??= this.#findAttempts().catch((error) => {
      this.#beginning = undefined;
      throw error;
    });
    await this.#beginning;
  }

  async #findAttempts(): Promise<void> {
    const isOwn = ({ data }: Recorded) => data?.key === this.#key;
    const stored = await this.#last(Infinity);
    let changed = stored.changed;
    for (let oldest = changed.at(-1); oldest?.type === "SessionCleared" && isOwn(oldest);) {
      const more = (await this.#last(Infinity, Infinity, oldest.version)).changed;
      changed = changed.concat(more);
      oldest = more.at(-1);
    }
    const own = changed.filter(isOwn);
    const first = own.at(-1)?.version;
    if (first !== undefined && changed.slice(0, own.length).every(isOwn))
      this.#redo = { shown: await this.#before(first), stored, first };
    else this.#earlier = stored.items.filter((_, i) => stored.added[i]?.data.key === this.#key);
  }

  /** Returns the items that the session had before an event. */
  async #before(version: number): Promise<AgentInputItem[]> {
    return (await this.#last(Infinity, Infinity, version)).items;
  }

  async addItems(items: AgentInputItem[], context: Run = {}): Promise<void> {
    const { usage: run } = context;
    const took = Date.now() - this.#since;
    // A run that resumes after a tool approval does not read the session, so read it here to detect a concurrent approval.
    const history = approved(items).length > 0 ? await this.getItems(Infinity, context) : [];
    await this.#begin();
    // An item repeats one from an earlier attempt if it is identical, or if both are results of the same tool call.
    const isRepeated = (item: AgentInputItem, old: AgentInputItem | undefined) =>
      old !== undefined &&
      (canonical(old) === canonical(item) || (resultOf(item) !== undefined && resultOf(old) === resultOf(item)));
    const first = items.findIndex((item, i) => !isRepeated(item, this.#earlier[i]));
    if (first < 0) {
      this.#earlier = this.#earlier.slice(items.length);
      return;
    }
    const fresh = items.slice(first);
    if (approved(fresh).some((call) => hasResult(history, call))) throw this.#overtaken();
    if (this.#redo) return this.#replace(this.#redo, this.#redo.shown, fresh, { took, run });
    await this.#learnOnce();
    await this.#append(await this.#added(fresh, { took, run, step: this.#key }), {}, run);
  }

  /** Replaces the items of the step's earlier attempts. */
  async #replace(
    redo: Redo,
    kept: AgentInputItem[],
    fresh: AgentInputItem[],
    { took = 0, run }: { took?: number; run: object | undefined },
  ): Promise<void> {
    const [wanted, { items: stored, position }] = [[...kept, ...fresh], redo.stored];
    const other = wanted.findIndex((item, i) => i >= stored.length || canonical(item) !== canonical(stored[i]));
    const same = other < 0 ? wanted.length : other;
    // So far the retry matches what is stored. Keep the remaining stored items, because it may repeat those too.
    if (other < 0 && (fresh.length > 0 || same === stored.length)) {
      redo.shown = stored.slice(0, same);
      return;
    }
    const old = Math.max(kept.length - same, 0);
    const added = await this.#added(wanted.slice(same), { took, run, step: this.#key, old });
    const events = [...removing(stored.length - same, this.#key), ...added];
    await this.#append(
      events,
      { conditions: [{ stream: this.#stream, exists: true }, ...this.#unchanged(position)] },
      run,
    );
  }

  /** Returns the condition that the session was not changed after a position. */
  #unchanged(after: number | undefined): Condition[] {
    return after === undefined ? [] : [{ query: { items: [{ types: changes }], streams: [this.#stream] }, after }];
  }

  /** Appends a run's events, unless the session was deleted, erased or modified since the run started. */
  async #append(events: readonly NewEvent[], options: AppendOptions = {}, run?: object): Promise<void> {
    const tagged = events.map((event) => ({ ...event, tags: [...this.#tags] }));
    const { last_position } = await this.#alone(run, ({ conditions, exists }) =>
      this.#sinceRead.unlessErased(this.#unerased)(this.#stream, tagged, {
        ...options,
        exists,
        conditions: [...(options.conditions ?? []), ...conditions],
      }),
    );
    if (run) this.#runs.set(run, Math.max(last_position, this.#runs.get(run) ?? 0));
    const trace = getCurrentTrace();
    if (trace) this.#traces.set(trace, last_position);
    this.#changed();
    this.#begun = true;
    this.#since = Date.now();
  }

  /** Discards what was read about earlier attempts of the workflow step, because this object has changed the session. */
  #changed(): void {
    this.#beginning = Promise.resolve();
    this.#redo = undefined;
    this.#earlier = [];
    this.#seen = undefined;
  }

  /** Appends on condition that no other agent run has changed the session. After a conflict, this run cannot append again. */
  async #alone<T>(
    run: object | undefined,
    append: (options: { conditions: Condition[]; exists: boolean | undefined }) => Promise<T>,
  ): Promise<T> {
    const after = run && this.#runs.get(run);
    if (after !== undefined && after < 0) throw this.#overtaken();
    try {
      return await append({ conditions: this.#unchanged(after), exists: this.#begun || undefined });
    } catch (error) {
      if (!run || !(error instanceof ConditionFailed)) throw error;
      this.#runs.set(run, -1);
      throw this.#overtaken(error);
    }
  }

  /** Throws if items that the agent has read were erased. */
  readonly #unerased = async (): Promise<void> => {
    if (this.#asked === 0 && !this.#redo) return;
    await (this.#redo ? this.#before(this.#redo.first) : this.#last(this.#asked)).catch((error) => {
      throw error instanceof CairnError && error.code === "session-lost" ? this.#overtaken() : error;
    });
  };

  async popItem({ usage: run }: Run = {}): Promise<AgentInputItem | undefined> {
    await this.#begin();
    if (this.#redo) {
      const { shown } = this.#redo;
      if (shown.length > 0) await this.#replace(this.#redo, shown.slice(0, -1), [], { run });
      return shown.at(-1);
    }
    for (;;) {
      const { items, version } = await this.#last(1);
      if (items.length === 0) return undefined;
      try {
        await this.#append(removing(1, this.#key), { version }, run);
        return items[0];
      } catch (error) {
        if (!(error instanceof ConditionFailed) || run) throw error; // outside of an agent run, a conflict is retried
      }
    }
  }

  async clearSession({ usage: run }: Run = {}): Promise<void> {
    await this.#learnOnce();
    const cleared = { ...this.#cleared(), ...(this.#caseId && { correlation_id: this.#caseId }) };
    const trace = getCurrentTrace();
    const written = trace ? this.#traces.get(trace) : undefined;
    if (written === undefined) await this.#cairn.append(this.#stream, { ...cleared, tags: [...this.#tags] });
    else {
      // The SDK compacts a session by clearing it first. That must fail if another run has added items that the summary lacks.
      await this.#append([cleared], { conditions: this.#unchanged(written) }).catch((error) => {
        if (trace) this.#traces.delete(trace);
        throw error instanceof ConditionFailed ? this.#overtaken(error) : error;
      });
    }
    // Stop checking this run for conflicts: rejecting the summary that follows the clearing would lose the conversation.
    if (run) this.#runs.delete(run);
    this.#changed();
  }

  #cleared(): NewEvent {
    return { type: "SessionCleared", ...(this.#key !== undefined && { data: { key: this.#key } }) };
  }

  /**
   * Replaces the history atomically. It throws {@link ConditionFailed} if another client has modified the session since
   * `getItems`, because that change would be lost.
   */
  async replaceHistoryWithCompaction(items: AgentInputItem[], { usage: run }: Run = {}): Promise<void> {
    await this.#learnOnce();
    // The retained items are already in the transcript.
    const kept = await this.#added(items, { run, step: this.#key, old: items.length });
    await this.#append([this.#cleared(), ...kept], { conditions: this.#unchanged(this.#seen) }, run);
  }

  /** Applies a transaction at most once per `operationId`, even across restarts. */
  async applyHistoryTransaction(
    { operationId, transaction }: SessionHistoryTransactionArgs,
    { usage: run }: Run = {},
  ): Promise<void> {
    const replaces = transaction.type === "replace_suffix";
    const suffix = replaces ? transaction.expectedSuffix : [];
    const key = digest(operationId);
    await this.#last(1); // loads the session's tags, so that every retry has the same ones
    const added = await this.#added(replaces ? transaction.replacement : transaction.items, { key });
    // The digest makes nodes reject a different transaction with the same ID.
    const operation = digest(canonical(transaction));
    const events = [...removing(suffix.length), ...added].map((event) => ({
      ...event,
      meta: { ...event.meta, operation },
    }));
    if (events.length === 0) return;
    for (;;) {
      const { items, version } = replaces ? await this.#last(suffix.length) : { items: [], version: undefined };
      const matches = canonical(items) === canonical(suffix);
      try {
        // On a mismatch, expect an impossible version. The append then succeeds only as a duplicate of one that has committed.
        const options = { key, version: matches ? version : Number.MAX_SAFE_INTEGER };
        return await this.#append(events, options, replaces ? undefined : run);
      } catch (error) {
        if (error instanceof IdReused)
          throw new Error(`operation ${operationId} was applied to session ${this.#id} with another transaction`, {
            cause: error,
          });
        if (!(error instanceof ConditionFailed) || !replaces) throw error;
        if (!matches)
          throw new Error(`session ${this.#id} has changed: it doesn't end with the items that were to be replaced`, {
            cause: error,
          });
      }
    }
  }

  /**
   * Returns the events that add items. `took`, in milliseconds, is recorded if there is exactly one response. The first
   * `old` items are already in the transcript.
   */
  async #added(
    items: readonly AgentInputItem[],
    {
      key,
      took = 0,
      run,
      step,
      old = 0,
    }: { key?: string; took?: number; run?: object | undefined; step?: string | undefined; old?: number } = {},
  ): Promise<NewEvent[]> {
    const events: NewEvent[] = [];
    // A transaction omits the agent's name, because every retry must have identical events.
    const said = saidBy(items, key === undefined ? currentAgent() : undefined).fill([], 0, old);
    const answers = said.flat().filter(({ who }) => who !== "user" && who !== "system");
    if (took > 0 && answers.length === 1) Object.assign(answers[0] ?? {}, { duration: durationOf(took) });
    const meta = said.map((one) => saidIn(one, mostBytes / 4 / items.length));
    const common = {
      correlation_id: this.#caseId ?? this.#stream,
      ...(this.#causationId !== undefined && { causation_id: this.#causationId }),
    };
    const tags = [...this.#tags];
    const each = fewestBytes + 2 * sizeOf(this.#stream) + sizeOf(JSON.stringify([common, tags, step]));
    let left = mostBytes - items.length * each - sizeOf(JSON.stringify(meta));
    if (left < 0)
      throw new RangeError(
        `${items.length} items are too many for one append to session ${this.#id}: add fewer at once`,
      );
    for (const [i, item] of items.entries()) {
      const text = textOf(item);
      const small = sizeOf(text) <= left && fits(text);
      if (small) left -= sizeOf(text);
      const id = key === undefined ? newId() : `${key}-${i}`;
      const content = small
        ? { item: JSON.parse(text) }
        : {
            parts: await this.#alone(run, (options) =>
              appendParts(
                this.#sinceRead.unlessErased(this.#unerased),
                this.#stream,
                new TextEncoder().encode(text),
                { tags },
                { ...options, id },
              ),
            ),
          };
      const data = { ...content, ...(step !== undefined && { key: step }) };
      events.push({ type: "ItemAdded", data, meta: { ...meta[i] }, ...common });
    }
    return events;
  }

  /** Returns the last items, or the last ones before a version. It reads backwards, no further than is needed. */
  async #last(limit: number, most: number = 2 * limit + 10, before = Infinity): Promise<History> {
    const changed: Recorded[] = [];
    const added: History["added"] = [];
    const pieces: Recorded[] = [];
    let [removed, version, position, read, cleared, whole] = [0, 0, 0, 0, false, false];
    const missing = () => added.some(({ data }) => data && "parts" in data && !joined(data.parts, pieces));
    const events = this.#cairn.read<SessionEvent>(this.#stream, { descending: true, raw: true, limit: most });
    try {
      for await (const event of events) {
        read++;
        if (event.version >= before) continue;
        if (!cleared && changes.includes(event.type)) changed.push(event);
        version ||= event.version;
        position ||= event.position;
        cleared ||= event.type === "SessionCleared";
        if (event.type === "SessionCleared") this.#learn(event);
        whole = (cleared || added.length >= limit) && !missing();
        if (whole) break;
        this.#learn(event);
        if (event.type === part) pieces.unshift(event);
        else if (cleared)
          continue; // read past the clearing only for chunks of large items, which are stored before it
        else if (event.erased) throw this.#lost(`the data of the event at position ${event.position} were erased`);
        else if (event.type === "ItemsRemoved") removed += event.data.count;
        else if (event.type !== "ItemAdded") continue;
        else if ("form" in event.data) throw this.#foreign();
        else if (removed > 0) removed--;
        else if (added.length < limit) added.unshift(event);
      }
    } catch (error) {
      if (!(error instanceof NotFound)) throw error;
    }
    if (!whole && read === most) return this.#last(limit, Number.POSITIVE_INFINITY, before);
    if (missing()) throw this.#lost("parts of an item were erased or deleted");
    return { added, items: added.map(({ data }) => itemOf(data, pieces)), changed, version, position };
  }

  /** Adopts the tags and the correlation ID of a stored event. */
  #learn({ tags = [], correlation_id }: Recorded): void {
    for (const tag of tags) this.#tags.add(tag);
    if (correlation_id !== this.#stream) this.#caseId ??= correlation_id;
    this.#hasLearned = true;
  }

  /** Loads the session's tags and correlation ID from its latest event, if the application writes before it has read. */
  async #learnOnce(): Promise<void> {
    if (this.#hasLearned) return;
    try {
      for await (const event of this.#cairn.read(this.#stream, { descending: true, raw: true, limit: 1 }))
        this.#learn(event);
    } catch (error) {
      if (!(error instanceof NotFound)) throw error;
    }
  }

  #overtaken(refusal?: ConditionFailed): ConditionFailed {
    return overtaken(`session ${this.#id}`, "run the agent again", refusal);
  }

  #lost(why: string): CairnError {
    return new CairnError(
      "session-lost",
      `session ${this.#id} can't be loaded: ${why}. To start over, clear it: clearSession()`,
    );
  }

  #foreign(): CairnError {
    const how = "Use another id, or give each application its own category: new CairnSession(id, cairn, { category })";
    return new CairnError(
      "session-foreign",
      `session ${this.#id} was saved by OpenAI Agents for Python, and only a Python application can resume it. ${how}`,
    );
  }
}

/** Returns the event that removes the last `count` items, or no event for 0. */
function removing(count: number, key?: string): NewEvent[] {
  return count > 0 ? [{ type: "ItemsRemoved", data: { count, ...(key !== undefined && { key }) } }] : [];
}

function sizeOf(text: string): number {
  return new TextEncoder().encode(text).length;
}

function digest(text: string): string {
  return createHash("sha256").update(text).digest("base64url");
}
