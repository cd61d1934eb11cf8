// Checks that the events a decision has read were not erased, deleted or upcast since. This is needed before cluster
// version 9, because reads there return no basis (the token with which nodes perform that check).
import type * as api from "./api.js";
import type { Cluster } from "./cluster.js";
import { Forbidden } from "./errors.js";
import { type ReadOptions, readCall } from "./events.js";
import type { Parted } from "./history.js";

/** The request that reads a stream or a query. */
export interface Source {
  path: string;
  body?: object;
}

/** The system streams that change how earlier events are read, in the order of Cairn-System-Versions. */
const rewriting = ["$erasures", "$types", "$deletions"];

/**
 * Returns append conditions that fail after any further erasure, deletion or schema change, or undefined if one has already affected
 * the sources since `place`. It fetches the system streams' versions first, so that a concurrent change is not missed. The list is
 * empty with nodes before release 0.6, or if the token may not read the first source.
 */
export async function systemConditions(
  cluster: Cluster,
  sources: readonly Source[],
  place: Parted,
  signal: AbortSignal | undefined,
): Promise<api.Condition[] | undefined> {
  const probe = ({ path, body }: Source, options?: ReadOptions) =>
    cluster.request({
      ...readCall(cluster, path, { limit: 1, raw: true, signal, ...options }, {}, body),
      mayBeMissing: true,
      outsideSession: true,
    });
  const local = { local: true, minPosition: `${place.position}@${place.log}` };
  const first = await probe(sources[0] as Source, local).catch((error) => {
    if (!(error instanceof Forbidden)) throw error;
  });
  const versions = first?.systemVersions?.split(",");
  if (!versions) return [];
  for (const source of sources) if (((await probe(source)).rewritten ?? 0) > place.position) return undefined;
  return rewriting.map((stream, i) => ({ stream, version: Number(versions[i]) }));
}
