import { Forbidden } from "./errors.js";
import { readCall } from "./events.js";
/** The system streams that change how earlier events are read, in the order of Cairn-System-Versions. */
const rewriting = ["$erasures", "$types", "$deletions"];
/**
 * Returns append conditions that fail after any further erasure, deletion or schema change, or undefined if one has already affected
 * the sources since `place`. It fetches the system streams' versions first, so that a concurrent change is not missed. The list is
 * empty with nodes before release 0.6, or if the token may not read the first source.
 */
export async function systemConditions(cluster, sources, place, signal) {
    const probe = ({ path, body }, options) => cluster.request({
        ...readCall(cluster, path, { limit: 1, raw: true, signal, ...options }, {}, body),
        mayBeMissing: true,
        outsideSession: true,
    });
    const local = { local: true, minPosition: `${place.position}@${place.log}` };
    const first = await probe(sources[0], local).catch((error) => {
        if (!(error instanceof Forbidden))
            throw error;
    });
    const versions = first?.systemVersions?.split(",");
    if (!versions)
        return [];
    for (const source of sources)
        if (((await probe(source)).rewritten ?? 0) > place.position)
            return undefined;
    return rewriting.map((stream, i) => ({ stream, version: Number(versions[i]) }));
}
