import { saved, tagOf, written } from "./langgraphthread.js";
import { load, pending } from "./langgraphtuple.js";
/**
 * Returns the writes of a checkpoint's ancestors to some channels, back to the last full value of each. It reads the
 * thread backwards once, only as far as needed. `id` defaults to the latest checkpoint.
 */
export async function historyOf(thread, namespace, id, channels) {
    const found = new Map(channels.map((channel) => [channel, []]));
    const seeds = new Map();
    const later = []; // pending-write events and the chunks of oversized values, in log order
    let next = id && tagOf("checkpoint", id, namespace);
    let isTarget = true;
    for await (const event of thread.stream.backwards(namespace)) {
        if (event.type !== saved)
            later.unshift(event);
        if (event.type !== saved || (next && !event.tags?.includes(next)))
            continue;
        if (event.erased)
            throw thread.stream.lost(`the data of its checkpoint at position ${event.position} were erased`);
        const { checkpoint, parent, from = {} } = event.data;
        if (!isTarget) {
            const tag = tagOf("writes", checkpoint, namespace);
            const events = later.filter(({ type, tags }) => type !== written || tags?.includes(tag));
            for (const write of (await pending(thread.stream, events)).reverse())
                if (!seeds.has(write[1]))
                    found.get(write[1])?.push(write);
            for (const channel of channels)
                if (!seeds.has(channel) && Object.hasOwn(from, channel))
                    seeds.set(channel, event);
        }
        isTarget = false;
        next = parent && tagOf("checkpoint", parent, namespace);
        if (!next || seeds.size === channels.length)
            break;
    }
    if (next && !isTarget && seeds.size < channels.length)
        throw thread.stream.lost("an earlier checkpoint was deleted");
    const histories = {};
    for (const [channel, writes] of found) {
        const event = seeds.get(channel);
        const seed = event && (await load(thread, event, event.position)).checkpoint.channel_values[channel];
        histories[channel] = { writes: writes.reverse(), ...(event && { seed }) };
        thread.heard.news([[channel, seed], ...writes.map(([, ...write]) => write)]);
    }
    return histories;
}
