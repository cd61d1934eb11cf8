import { compareWritesSortKeys, INTERRUPT, maxChannelVersion, RESUME, TASKS, writesSortKey, } from "@langchain/langgraph-checkpoint";
import { givenTags, saved, tagOf, written } from "./langgraphthread.js";
import { part } from "./parts.js";
import { newId } from "./uuid.js";
/** The number of cached checkpoints per thread. */
const mostKnown = 100;
/**
 * Loads a checkpoint with all its values. `seen` is the position of the read, and `chosen` means that it was requested
 * by ID.
 */
export async function load(thread, event, seen, chosen = true) {
    const { stream } = thread;
    if (event.erased)
        throw stream.lost(`the data of its checkpoint at position ${event.position} were erased`);
    const { namespace, checkpoint: id, parent, from = {}, run = event.id } = event.data;
    const events = await belonging(stream, event);
    const { checkpoint, metadata } = await stream.valueOf(event, events);
    const values = { ...checkpoint.channel_values };
    const versions = { ...checkpoint.channel_versions };
    const earlier = new Map();
    for (const one of events.filter(({ type }) => type === saved))
        earlier.set(one.data?.checkpoint, (await stream.valueOf(one, events)).checkpoint);
    for (const [channel, other] of Object.entries(from)) {
        if (other === id)
            continue;
        const found = earlier.get(other)?.channel_values;
        if (!found)
            throw stream.lost(`the event with the value of "${channel}" was deleted`);
        if (Object.hasOwn(found, channel))
            values[channel] = found[channel]; // the serializer omits functions
    }
    thread.tags = [...new Set([...thread.tags, ...givenTags(event)])];
    thread.caseId ??= [event, ...events].find(({ correlation_id = stream.name }) => correlation_id !== stream.name)?.correlation_id;
    thread.heard.news(Object.entries(values));
    know(thread, namespace, id, {
        position: event.position,
        event: event.id,
        run,
        from,
        versions: checkpoint.channel_versions,
        hasWrites: events.some(({ type }) => type === written),
    });
    if (checkpoint.v < 4 && parent !== undefined) {
        const sends = await writesFor(stream, namespace, parent);
        values[TASKS] = sends.flatMap(([channel, value]) => (channel === TASKS ? [value] : []));
        const all = Object.values(versions);
        versions[TASKS] = all.length > 0 ? maxChannelVersion(...all) : 1;
    }
    const pendingWrites = await pending(stream, events);
    for (const [task, ...write] of pendingWrites)
        thread.heard.questions([write], task);
    const place = {
        ...{ thread_id: stream.thread, checkpoint_ns: namespace },
        ...noted({ namespace, seen, id: newId(), chosen }),
    };
    return {
        config: { configurable: { ...place, checkpoint_id: id } },
        checkpoint: { ...checkpoint, channel_values: values, channel_versions: versions },
        metadata,
        pendingWrites,
        ...(parent !== undefined && { parentConfig: { configurable: { ...place, checkpoint_id: parent } } }),
    };
}
/**
 * Marks the messages of completed subgraphs as already in the transcript. Otherwise the resumed run would add them again, because its
 * next checkpoint contains them.
 */
export async function hearInner(thread, checkpoint, { pendingWrites = [] }) {
    if (pendingWrites.every(([, channel]) => channel === INTERRUPT || channel === RESUME))
        return;
    const { stream, heard } = thread;
    const later = await stream.find([{ types: [saved, written, part] }], { after: checkpoint.position });
    for (const event of later.filter(({ type, erased }) => type === saved && !erased)) {
        const { namespace, parent } = event.data;
        const { channel_values: values } = (await stream.valueOf(event, later)).checkpoint;
        // LangGraph checkpoints omit delta channels, so find their messages in the pending writes.
        const writes = await pending(stream, later.filter(({ tags }) => tags?.includes(tagOf("writes", parent ?? "", namespace))));
        heard.news([
            ...writes.map(([, ...write]) => write).filter(([name]) => !Object.hasOwn(values, name)),
            ...Object.entries(values),
        ]);
    }
}
/** Returns the other events needed to load a checkpoint: its chunks, its pending writes, and checkpoints whose values it reuses. */
export function belonging(stream, event) {
    const { namespace, checkpoint: id, from = {} } = event.data;
    const items = [{ tags: [tagOf("writes", id, namespace)] }];
    if ("parts" in event.data)
        items.push({ types: [part], tags: [tagOf("checkpoint", id, namespace)] });
    const others = new Set(Object.values(from).filter((other) => other !== id));
    for (const other of others)
        items.push({ tags: [tagOf("checkpoint", other, namespace)] });
    return stream.findAll(items);
}
/** Caches the summary of a checkpoint. */
export function know(thread, namespace, id, known) {
    remember(thread.known, tagOf("checkpoint", id, namespace), known, mostKnown);
}
/**
 * Records how a run loaded its checkpoint in the name of a config key, because LangGraph passes the config to every save. The key's
 * value is undefined, so the config still compares and prints as it would without it.
 */
function noted(load) {
    return { [loadPrefix + JSON.stringify(load)]: undefined };
}
/** Returns the checkpoint reads that `noted` has recorded in a config, oldest first. */
function loadsOf({ configurable = {} }) {
    const names = Object.keys(configurable).filter((name) => name.startsWith(loadPrefix));
    return names.map((name) => JSON.parse(name.slice(loadPrefix.length)));
}
/** Returns the run's latest checkpoint read in a namespace, or undefined if the thread was new. */
export function loadOf(config, namespace) {
    return loadsOf(config).findLast((load) => load.namespace === namespace);
}
/** Identifies a run: LangGraph creates one writer per run, which subgraphs share. A manual state update has none. */
export function writerOf(config) {
    return config.writer;
}
/** Returns the checkpoints of a subgraph's ancestors, root first. The map may contain unrelated entries. */
export function aroundOf(namespace, checkpoints = {}) {
    const isAround = (graph) => graph !== namespace && (graph === "" || namespace.startsWith(`${graph}|`));
    return Object.entries(checkpoints).filter(([graph]) => isAround(graph));
}
/** Returns the log position at which the run last read a checkpoint, or 0 if the thread was new. */
export function seenBy(config) {
    return Math.max(0, ...loadsOf(config).map(({ seen }) => seen));
}
const loadPrefix = "cairn_load_";
/** Returns the pending writes of a checkpoint, from all runs. */
export async function writesFor(stream, namespace, checkpoint) {
    const events = await stream.find([{ tags: [tagOf("writes", checkpoint, namespace)] }]);
    return (await pending(stream, events)).map(([, ...write]) => write);
}
/**
 * Returns the writes in LangGraph's order. Of duplicates the first wins, except for special writes such as errors and
 * interrupts.
 */
export async function pending(stream, events) {
    const found = new Map();
    for (const event of events.filter(({ type }) => type === written)) {
        const { task, path, writes } = await stream.valueOf(event, events);
        for (const [channel, index, value] of writes) {
            const name = `${index} ${task}`;
            if (index < 0 || !found.has(name))
                found.set(name, { key: writesSortKey(path, task, index), write: [task, channel, value] });
        }
    }
    return [...found.values()].sort((a, b) => compareWritesSortKeys(a.key, b.key)).map(({ write }) => write);
}
/** Inserts an entry into an LRU cache of `most` entries. */
export function remember(all, name, one, most) {
    all.delete(name);
    all.set(name, one);
    for (const oldest of all.keys()) {
        if (all.size <= most)
            return;
        all.delete(oldest);
    }
}
