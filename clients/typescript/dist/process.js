import { mayStillSucceed } from "./answers.js";
import { pause } from "./attempt.js";
import { Forbidden, InvalidRequest, NotFound } from "./errors.js";
import { schemasOf } from "./events.js";
import { complete } from "./ids.js";
import { parse, stringify } from "./json.js";
import { checkOptions } from "./options.js";
import { evaluateIn } from "./processdecide.js";
import { Run } from "./processrun.js";
import { Ways } from "./processways.js";
import { withQuery } from "./reading.js";
import { noteSettled, Park } from "./settling.js";
import { currentTrace } from "./trace.js";
import { newId } from "./uuid.js";
import { workerOptionNames } from "./work.js";
const pathOf = (name) => `/v1/processes/${encodeURIComponent(name)}`;
/** Creates or updates the consumer group that delivers the events of the processes. */
export async function define(cairn, cluster, name, options) {
    const definition = definitionOf(name, options);
    cluster.settings.pinned.check([definition.begins, ...(definition.hears ?? [])]);
    const before = await cairn.group(name).catch((error) => {
        // This lookup is optional. If a required permission is missing, the request that defines the process fails instead.
        if (error instanceof NotFound || error instanceof Forbidden)
            return undefined;
        throw error;
    });
    await cairn.request("PUT", pathOf(name), definition).catch((cause) => {
        if (!(cause instanceof NotFound))
            throw cause;
        throw new Error(`workflow ${name}: the nodes are older than this client: upgrade them first`, { cause });
    });
    const needed = new Set([definition.begins, `${name}.Woken`, ...(definition.hears ?? [])]);
    const added = [...needed].filter((type) => !before?.match.types?.includes(type));
    if (before && added.length > 0)
        console.warn(`cairn: this worker added ${added.join(", ")} to the definition of workflow ${name}; update your definitions folder, if any`);
    if (before?.begins && before.begins !== definition.begins)
        console.warn(`cairn: this worker changed the start type of workflow ${name} from ${before.begins} to ${definition.begins}; update your definitions folder, if any`);
}
export async function work(cairn, cluster, name, run, options) {
    const worker = workerOf(name, run, options);
    await define(cairn, cluster, name, options);
    const path = pathOf(name);
    const handle = async (_, delivery) => {
        const report = (what) => send(cluster, `${path}/report`, delivery, what);
        const how = await new Run(worker, delivery, report, evaluateIn(cluster)).run();
        if (how === "settled")
            noteSettled(delivery);
    };
    const { key: _key, begins: _begins, hears: _hears, absoluteDates: _absoluteDates, strict: _strict, removed: _removed, ...workOptions } = options;
    return cairn.work(name, handle, { ...workOptions, erased: true });
}
export function workerOf(name, run, options) {
    const definition = definitionOf(name, options);
    const { absoluteDates = false, strict = false, removed = [] } = options;
    return { name, definition, absoluteDates, strict, removed, run: run, id: newId(), ways: new Ways() };
}
function definitionOf(name, options) {
    const ownOptionNames = ["key", "begins", "hears", "absoluteDates", "strict", "removed"];
    checkOptions("process", options, [...ownOptionNames, ...workerOptionNames]);
    const { key, begins, hears = [] } = options;
    for (const [what, text] of Object.entries({ name, key, begins }))
        if (!text)
            throw new TypeError(`workflow ${name}: ${what} is missing`);
    if (name.includes("-"))
        throw new TypeError(`workflow ${name}: a name can't have a "-"`);
    return { key, begins, hears: [...hears] };
}
/** Reports a workflow's progress to a node. It retries through outages, because a step whose result is lost would run again. */
async function send(cluster, path, { fence, log, signal: lost }, report) {
    try {
        cluster.settings.pinned.check(report.waits?.for);
    }
    catch (cause) {
        // A retry would reach the same wait.
        throw cause instanceof InvalidRequest ? new Park(cause.document.detail, { cause }) : cause;
    }
    // A step may complete after the worker has stopped. Its result still gets one attempt.
    const signal = report.did && lost.aborted ? AbortSignal.timeout(cluster.settings.attemptTimeout) : lost;
    const also = report.did?.also && complete(cluster, report.did.also, undefined, false);
    const call = {
        method: "POST",
        path: withQuery(path, { schema: schemasOf(cluster) }),
        headers: { ...currentTrace() },
        body: stringify(also ? { ...report, did: { ...report.did, also } } : report),
        place: { position: fence, log },
        write: true,
        signal,
    };
    for (let wait = 50;; wait = Math.min(2 * wait, 2_000)) {
        try {
            return parse((await cluster.request(call)).text);
        }
        catch (error) {
            if (!mayStillSucceed(error))
                throw error;
        }
        await pause(wait, signal);
    }
}
