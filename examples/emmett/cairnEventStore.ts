// An Emmett event store backed by Cairn. Copy this file into your application.
import {
  type AnyEvent,
  type AppendToStreamOptions,
  type AppendToStreamResultWithGlobalPosition,
  assertExpectedVersionMatchesCurrent,
  type DefaultEventStoreOptions,
  downcastRecordedMessages,
  type Event,
  type EventStore,
  ExpectedVersionConflictError,
  type ReadEvent,
  type ReadEventMetadataWithGlobalPosition as Metadata,
  tryPublishMessagesAfterCommit,
  upcastRecordedMessages,
} from "@event-driven-io/emmett";
import { type AppendOptions, type Cairn, ConditionFailed, Erased, NotFound, type Recorded } from "cairn-events";

export interface CairnEventStore extends EventStore<Metadata> {
  appendToStream<E extends Event, P extends AnyEvent = E>(
    streamName: string,
    events: E[],
    options?: AppendToStreamOptions<bigint, E, P & Event>,
  ): Promise<AppendToStreamResultWithGlobalPosition>;
}

/** An Emmett event with optional metadata. */
type Stored = Event & { metadata?: Record<string, unknown> };

/** Converts a Cairn event to an Emmett event. */
export function recorded(e: Recorded): ReadEvent<Event, Metadata> {
  const metadata: Metadata = {
    messageId: e.id,
    streamName: e.stream,
    streamPosition: BigInt(e.version),
    globalPosition: BigInt(e.position),
  };
  return { kind: "Event", type: e.type, data: e.data, metadata: { ...e.meta, ...metadata } } as ReadEvent<Event, Metadata>;
}

export type CairnEventStoreOptions = DefaultEventStoreOptions<CairnEventStore> & {
  /** Makes reads throw `Erased` at an erased event, so that no command is handled on incomplete state. */
  failOnErased?: boolean;
};

/** Without `failOnErased`, reads skip erased events, because a fold could mistake missing data for zeros. */
export function getCairnEventStore(cairn: Cairn, options?: CairnEventStoreOptions): CairnEventStore {
  const store: CairnEventStore = {
    async readStream(streamName, { from, to, maxCount, expectedStreamVersion, schema } = {}) {
      const first = from || 1n;
      const limit = Number(to === undefined ? (maxCount ?? Number.POSITIVE_INFINITY) : to - first + 1n);
      const events: ReadEvent<Event, Metadata>[] = [];
      // Read even if no events are wanted, to get the stream's version.
      const found = cairn.read(streamName, {
        from: Number(first),
        limit: Number.isFinite(limit) ? Math.max(1, limit) : undefined,
      });
      try {
        for await (const e of found) {
          if (events.length >= limit) continue;
          if (!e.erased) events.push(recorded(e));
          else if (options?.failOnErased) throw new Erased(e);
        }
      } catch (error) {
        if (!(error instanceof NotFound)) throw error;
      }
      const currentStreamVersion = BigInt(found.version);
      assertExpectedVersionMatchesCurrent(currentStreamVersion, expectedStreamVersion, 0n);
      return {
        currentStreamVersion,
        events: upcastRecordedMessages(events as never, schema?.versioning) as never,
        streamExists: currentStreamVersion > 0n,
      };
    },

    async aggregateStream(streamName, { evolve, initialState, read }) {
      const { events, ...rest } = await store.readStream(streamName, read as never);
      return { ...rest, state: events.reduce((state, e) => evolve(state, e as never), initialState()) };
    },

    async appendToStream(streamName, events, { expectedStreamVersion: expected, schema } = {}) {
      const ids = events.map(() => crypto.randomUUID());
      const stored = downcastRecordedMessages(events as never, schema?.versioning as never) as Stored[];
      const condition: AppendOptions =
        expected === "STREAM_EXISTS"
          ? { exists: true }
          : expected === "STREAM_DOES_NOT_EXIST"
            ? { exists: false }
            : typeof expected === "bigint"
              ? { version: Number(expected) }
              : {};
      const list = stored.map(({ type, data, metadata }, i) => ({ id: ids[i], type, data, meta: metadata }));
      const done = await cairn.append(streamName, list, condition).catch((error) => {
        if (!(error instanceof ConditionFailed)) throw error;
        throw new ExpectedVersionConflictError(BigInt((error.document as { actual?: number }).actual ?? 0), expected as bigint);
      });
      const version = BigInt(done.versions[streamName] ?? 0);
      const before = version - BigInt(events.length);
      const appended = events.map((e, i) => {
        const place = { streamName, streamPosition: before + BigInt(i + 1), globalPosition: BigInt(done.first_position + i) };
        return { ...e, kind: "Event", metadata: { ...(e as Stored).metadata, messageId: ids[i], ...place } };
      });
      await tryPublishMessagesAfterCommit<CairnEventStore>(appended as never, options?.hooks);
      return {
        nextExpectedStreamVersion: version,
        lastEventGlobalPosition: BigInt(done.last_position),
        createdNewStream: before === 0n,
      };
    },

    async streamExists(streamName) {
      return (await store.readStream(streamName, { maxCount: 1n })).streamExists;
    },
  };
  return store;
}
