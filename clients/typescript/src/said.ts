import { stringify } from "./json.js";

/**
 * One thing that was said in a conversation, as `meta.said` of an event has it. docs/agents.md describes the members.
 */
export interface Said {
  /** `user`, `system`, `tool`, or the name of an agent: `assistant` if it has none. */
  who: string;
  /** Of a call: the arguments. Of `tool`: what it returned. */
  text?: string;
  /** The tool that is called, or that has returned. */
  tool?: string;
  model?: string;
  /** Such as `1.2s`. */
  duration?: string;
}

/** `meta` may have 64 KiB, also with what a program adds to it. */
const mostBytes = 48_000;
/** So many entries of one event are kept: the last ones. A program may bring a conversation of its own along. */
const mostEntries = 200;

/** Returns the member of `meta`. Texts are cut until all fit: the data of the event has them whole. */
export function saidIn(said: readonly Said[], bytes: number = mostBytes): { said: Said[] } {
  const last = said.slice(-mostEntries);
  for (let most = 16_000; ; most = Math.floor(most / 2)) {
    const entries = last.map((one) => {
      const cut = Object.entries(one).flatMap(([name, text]) => (text ? [[name, shortened(wordsOf(text), most)]] : []));
      return Object.fromEntries(cut) as Said;
    });
    if (most === 0 || new TextEncoder().encode(stringify(entries)).length <= Math.min(bytes, mostBytes))
      return { said: entries };
  }
}

/** Returns any value as a text. Programs put all kinds of values into the fields of messages. */
export function wordsOf(value: unknown): string {
  try {
    return typeof value === "string" ? value : (stringify(value) ?? "");
  } catch {
    return String(value);
  }
}

/** Half an emoji is no text for a node. */
function shortened(text: string, most: number): string {
  const cut = text.length > most ? `${text.slice(0, most)}…` : text;
  return cut.replace(/\p{Surrogate}/gu, "\ufffd");
}

/** Returns a duration with about three digits. */
export function durationOf(ms: number): string {
  return ms < 1_000 ? `${Math.round(ms)}ms` : `${Number((ms / 1_000).toPrecision(3))}s`;
}
