// A run of LangGraph in a step of a process, which may be done again.
import type { RunnableConfig } from "@langchain/core/runnables";
import { INTERRUPT, RESUME } from "@langchain/langgraph-checkpoint";
import { CairnError } from "./errors.js";
import type { Recorded } from "./events.js";
import { isQuestionId } from "./langgraphsaid.js";
import { overtaken } from "./langgraphsave.js";
import { saved, type ThreadStream, tagOf, written } from "./langgraphthread.js";
import type { Writes } from "./langgraphtuple.js";

/** One attempt to do a step. LangGraph passes it on to all graphs of the run. */
interface Attempt {
  /** All events of all attempts have it. */
  readonly tag: string;
  /** The position of the newest event of the thread when the input was chosen; undefined = the run has begun. */
  seen: number | undefined;
}

const member = "__cairn_attempt";

/** Returns what is left of an input after the earlier attempts of a step, and the config of this attempt. */
export async function once<I, C extends RunnableConfig>(
  stream: ThreadStream,
  input: I,
  config: C,
  key: string,
): Promise<[I | null, C]> {
  if (!key) throw new TypeError("once needs the key of the step: step.key");
  const answers = answersIn(input);
  const attempt: Attempt = { tag: tagOf("once", key), seen: await newest(stream) };
  const marked = { ...config, configurable: { ...config.configurable, [member]: attempt } };
  const own = await stream.find([{ types: [saved, written], tags: [attempt.tag] }]);
  if (own.length === 0) return [input, marked];
  if ((own.at(-1)?.position ?? 0) < (attempt.seen ?? 0))
    throw new CairnError(
      "thread-shared",
      `the step cannot be retried, because another run has modified thread ${stream.thread} since. Give each process a thread of its own`,
    );
  // A checkpoint of the outermost graph has the input, or all that the answers have led to.
  if (own.some(({ type, tags }) => type === saved && tags?.includes(tagOf("namespace", "")))) return [null, marked];
  if (!answers) return [input, marked];
  const taken = await answered(stream, own, attempt.tag);
  const left = Object.entries(answers).filter(([id]) => !taken.has(id));
  if (left.length === 0) return [null, marked];
  const command = Object.create(Object.getPrototypeOf(input));
  return [Object.assign(command, input, { resume: Object.fromEntries(left) }), marked];
}

/** Returns the tags that say to which step the events of a run belong. */
export function stepTags({ configurable }: RunnableConfig): string[] {
  const attempt: Attempt | undefined = configurable?.[member];
  return attempt ? [attempt.tag] : [];
}

/** Throws if the thread has changed between the choice of the input and the first load. An earlier attempt may still run. */
export async function checkAttempt(stream: ThreadStream, { configurable }: RunnableConfig): Promise<void> {
  const attempt: Attempt | undefined = configurable?.[member];
  if (attempt?.seen === undefined) return;
  if ((await newest(stream)) !== attempt.seen) throw overtaken(stream.thread);
  attempt.seen = undefined;
}

async function newest(stream: ThreadStream): Promise<number> {
  return (await stream.newest({ types: [saved, written] })).event?.position ?? 0;
}

/**
 * Returns the answers of a Command, by the ids of their questions; undefined = the input is no Command. LangGraph keeps an
 * answer without an id, and would give it to the next question after a crash.
 */
function answersIn(input: unknown): Record<string, unknown> | undefined {
  const { lg_name, resume, update, goto = [] } = (input ?? {}) as Record<string, unknown>;
  if (lg_name !== "Command") return undefined;
  const ids = typeof resume === "object" && resume !== null ? Object.keys(resume) : [];
  if (ids.length === 0 || !ids.every(isQuestionId) || update !== undefined || [goto].flat().length > 0)
    throw new TypeError(
      "in a step, a Command may only answer questions by their ids: new Command({ resume: { [question.id]: answer } })",
    );
  return resume as Record<string, unknown>;
}

/** Returns the ids of the questions whose tasks have taken an answer in an attempt of the step. */
async function answered(stream: ThreadStream, own: readonly Recorded[], tag: string): Promise<Set<string>> {
  const places = new Set(own.flatMap(({ tags = [] }) => tags.filter((one) => one.startsWith("writes:"))));
  const events = await stream.findAll([...places].map((place) => ({ tags: [place] })));
  const asked = new Map<string, string[]>();
  const ids = new Set<string>();
  for (const event of events.filter(({ type }) => type === written)) {
    const { task, writes } = await stream.valueOf<Writes>(event, events);
    if (!event.tags?.includes(tag)) {
      const questions = writes.flatMap(([channel, , value]) => (channel === INTERRUPT ? [value].flat() : []));
      asked.set(task, [...(asked.get(task) ?? []), ...questions.map((one) => (one as { id: string }).id)]);
    } else if (writes.some(([channel]) => channel === RESUME)) for (const id of asked.get(task) ?? []) ids.add(id);
  }
  return ids;
}
