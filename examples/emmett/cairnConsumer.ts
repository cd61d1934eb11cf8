// Delivers Cairn events to Emmett reactors and projectors. Copy this file and cairnEventStore.ts into your application.
import {
  type AnyEvent,
  EmmettError,
  type InMemoryProcessor,
  type InMemoryProjectorOptions,
  type InMemoryReactorOptions,
  inMemoryProjector,
  inMemoryReactor,
} from "@event-driven-io/emmett";
import type { Cairn, FollowOptions } from "cairn-events";
import { recorded } from "./cairnEventStore.js";

/** `from` selects the events, such as `{ category: "order" }`. Erased events are skipped. */
export function cairnConsumer(cairn: Cairn, from: Omit<FollowOptions, "after" | "signal"> = {}) {
  // biome-ignore lint/suspicious/noExplicitAny: each processor has events of its own
  const processors: InMemoryProcessor<any>[] = [];
  /** The position of the last event that each processor has handled. */
  const places = new Map<(typeof processors)[number], number>();
  let ends = new AbortController();
  let running: Promise<void> | undefined;

  async function run(): Promise<void> {
    if (processors.length === 0) throw new EmmettError("a consumer needs at least one processor");
    const end = Number((await cairn.position()).split("@")[0]);
    for (const p of processors) {
      const start = await p.start({});
      // Emmett returns no resume position for a processor that is still active from an earlier start.
      if (!places.has(p)) places.set(p, start === "END" ? end : typeof start === "object" ? Number(start.lastCheckpoint) : 0);
    }
    try {
      for await (const e of cairn.follow({ ...from, after: Math.min(...places.values()), signal: ends.signal })) {
        if (e.erased) continue;
        const due = processors.filter((p) => p.isActive && e.position > (places.get(p) ?? 0));
        const results = await Promise.allSettled(
          due.map(async (p) => {
            await p.handle([recorded(e)] as never, {});
            places.set(p, e.position);
          }),
        );
        const failed = results.find((r) => r.status === "rejected");
        if (failed) throw failed.reason;
        if (!processors.some((p) => p.isActive)) return;
      }
    } catch (error) {
      if (!ends.signal.aborted) throw error;
    }
  }

  async function stop(): Promise<void> {
    ends.abort();
    await running?.catch(() => undefined);
    ends = new AbortController();
  }

  // biome-ignore lint/suspicious/noExplicitAny: each processor has events of its own
  function add<P extends InMemoryProcessor<any>>(p: P): P {
    processors.push(p);
    return p;
  }

  return {
    processors,
    get isRunning() {
      return running !== undefined;
    },
    reactor: <E extends AnyEvent>(options: InMemoryReactorOptions<E>) => add(inMemoryReactor(options)),
    projector: <E extends AnyEvent>(options: InMemoryProjectorOptions<E>) => add(inMemoryProjector(options)),
    /**
     * Resolves when all processors have stopped, or rejects with the first error. Calling it again resumes at the event
     * that failed.
     */
    start: () =>
      (running ??= run().finally(() => {
        running = undefined;
      })),
    stop,
    close: stop,
  };
}
