import { ConditionFailed } from "./errors.js";
import { saved, tagOf } from "./langgraphthread.js";
import { aroundOf, belonging, loadOf, writerOf } from "./langgraphtuple.js";
import { overtaken as wasOvertaken } from "./overtaken.js";
/**
 * Reports whether one of these checkpoints, given by namespace, is saved. It waits for pending saves in those
 * namespaces, because LangGraph continues while it saves.
 */
export async function settle({ known, saving }, checkpoints) {
    const tags = Object.entries(checkpoints).map(([namespace, id]) => tagOf("checkpoint", id, namespace));
    while (tags.length > 0) {
        if (tags.some((tag) => known.has(tag)))
            return true;
        await scheduled();
        // If a pending save has one of these checkpoints as its parent, that checkpoint is already stored.
        if ([...saving.values()].some(({ from }) => tags.includes(from)))
            return true;
        const [one] = [...saving].find(([, { namespace }]) => Object.hasOwn(checkpoints, namespace)) ?? [];
        if (!one)
            return tags.some((tag) => known.has(tag)); // it may have been saved just now
        await one.catch(() => undefined); // the run that started the save handles the error
    }
    return false;
}
/** Registers a pending save, and awaits it. */
export async function underWay(thread, config, saving) {
    const { checkpoint_ns: namespace = "", checkpoint_id: from = "" } = config.configurable ?? {};
    thread.saving.set(saving, { namespace, from: tagOf("checkpoint", from, namespace) });
    try {
        await saving;
    }
    catch (error) {
        const writer = writerOf(config);
        if (writer)
            thread.refused.add(writer);
        throw error;
    }
    finally {
        thread.saving.delete(saving);
    }
}
/** Reports whether a save of this run has failed. */
export function wasRefused({ refused }, config) {
    return refused.has(writerOf(config) ?? refused);
}
/** Yields to the event loop, so that LangGraph starts its queued saves. */
function scheduled() {
    return new Promise((resolve) => setImmediate(resolve));
}
/** Returns the condition that no checkpoint was saved in a namespace after the position `seen`. */
export function alone({ stream, empty }, namespace, seen) {
    if (seen === 0 && !empty.has(namespace))
        return []; // the caller has read nothing, so it cannot conflict
    const items = [{ types: [saved], tags: [tagOf("namespace", namespace)] }];
    return [{ query: { items, streams: [stream.name] }, after: seen }];
}
/** Returns a function that throws if a checkpoint on which the run builds has been erased. */
export function unerased(thread, config, namespace) {
    const { stream } = thread;
    const { checkpoint_id: from, checkpoint_map } = config.configurable ?? {};
    const places = [...aroundOf(namespace, checkpoint_map), ...(from === undefined ? [] : [[namespace, from]])];
    return async () => {
        for (const [graph, id] of places) {
            const item = { types: [saved], tags: [tagOf("checkpoint", id, graph)] };
            let { event } = await stream.newest(item); // a deleted thread is detected by the append's conditions instead
            if (!event) {
                // A parent graph may still be saving this checkpoint. If that fails, the subgraph must not store the same data.
                await settle(thread, { [graph]: id });
                event = (await stream.newest(item)).event;
                if (!event && wasRefused(thread, config))
                    throw overtaken(stream.thread);
            }
            if (event?.erased || (event && (await belonging(stream, event)).some(({ erased }) => erased)))
                throw overtaken(stream.thread);
        }
    };
}
/** Adds the config's tags to the thread, and returns all its application tags. */
export function tagsOf(thread, { configurable: { tags = [] } = {} }) {
    thread.tags = [...new Set([...thread.tags, ...[tags].flat()])];
    return thread.tags;
}
/** Returns the correlation id of a thread. */
export function caseOf(thread, { configurable: { correlation_id } = {} }) {
    thread.caseId = correlation_id ?? thread.caseId;
    return thread.caseId ?? thread.stream.name;
}
/** Returns the ID of the run's first event, and the causation ID for `event`. */
export function originOf({ known }, config, { source, parents = {} }, last, event) {
    const { checkpoint_ns: namespace = "", causation_id } = config.configurable ?? {};
    const begins = loadOf(config, namespace);
    if (last && begins?.chosen && begins.seen >= last.position)
        return { run: event, cause: last.event };
    if (last && source === "loop")
        return { run: last.run, cause: last.run };
    // The causation ID of a subgraph's run is the first event of the closest enclosing graph's run.
    const around = aroundOf(namespace, parents).map(([graph, id]) => known.get(tagOf("checkpoint", id, graph))?.run);
    return { run: event, cause: causation_id ?? around.findLast((run) => run !== undefined) };
}
/** Returns the values that a checkpoint must store, and for each channel the checkpoint that stores its value. */
export function changed({ id, channel_values, channel_versions }, { source }, newVersions, last, again) {
    const from = {};
    const values = {};
    for (const [channel, value] of Object.entries(channel_values)) {
        const before = [again, last].find((one) => one?.from[channel] && one.versions[channel] === channel_versions[channel]);
        const other = Object.hasOwn(newVersions, channel) ? id : before?.from[channel];
        // A forked checkpoint is a sibling of the one it copies, so it cannot inherit that one's values and must store them.
        if (other === undefined && !last && source !== "fork")
            continue;
        from[channel] = other ?? id;
        if (from[channel] === id)
            values[channel] = value;
    }
    return { from, values };
}
/** Returns an error handler that explains a conflict with another run. */
export function explain({ thread }) {
    return (error) => {
        throw error instanceof ConditionFailed ? overtaken(thread, error) : error;
    };
}
export function overtaken(thread, refusal) {
    return wasOvertaken(`thread ${thread}`, "invoke the graph again", refusal);
}
