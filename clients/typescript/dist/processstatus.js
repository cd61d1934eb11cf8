/** Returns a process's status. It checks the consumer group first, because only that shows parked and retried events. */
export async function processStatus(client, name, tag, options) {
    const group = await client.group(name, options);
    const prefix = `${group.key.replace(/^tag:/, "")}:`;
    if (!tag.startsWith(prefix))
        throw new TypeError(`workflows of ${name} have tags such as ${prefix}7, not "${tag}"`);
    const paused = Boolean(group.paused || group.held);
    for await (const { key, reason = "" } of client.parked(name, options))
        if (key === tag)
            return { state: "parked", reason, paused };
    for await (const { key, reason = "" } of client.delayed(name, options))
        if (key === tag)
            return { state: "retrying", reason, paused };
    const row = await client.row(name, `${name}-${tag.slice(prefix.length)}`, options);
    return { state: row.state.waiting ? "sleeping" : "running", reason: "", paused };
}
