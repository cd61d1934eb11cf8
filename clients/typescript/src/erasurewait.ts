// Waiting for an erasure, and verifying its result.
import type * as api from "./api.js";
import { type CallOptions, poll } from "./endpoints.js";
import { ErasureIncomplete } from "./errors.js";

interface Client {
  erasure(id: string, options: CallOptions): Promise<api.Erasure>;
  planErasure(request: api.ErasureRequest, options: CallOptions): Promise<api.ErasurePlan>;
}

/** The maximum number of streams that nodes accept in one erasure request. */
const maxStreams = 100;
/** The maximum number of streams that nodes list in a response. */
const maxWhole = 1000;

/** Waits until the payloads are gone from all files, and plans the request again to verify that nothing remains. */
export async function awaitErasure(
  client: Client,
  request: api.ErasureRequest,
  first: api.Erasure,
  signal: AbortSignal | undefined,
): Promise<api.Erasure> {
  const last = await poll(
    () => client.erasure(first.id, { signal }),
    (now) => now.gone === true || lockedUntil(now) !== undefined,
    signal,
    1, // poll rarely, because each request queries all nodes
  );
  const erasure = { ...first, ...last }; // only the first response lists what the erasure leaves behind
  const selections = [request];
  let running = 0;
  if (request.row) {
    // An erased projection row can no longer select its streams or processes, so take them from the first response.
    const { whole = [], started } = first;
    for (let i = 0; i < whole.length; i += maxStreams) selections.push({ streams: whole.slice(i, i + maxStreams) });
    running = started?.count ?? 0;
  }
  const remains: string[] = [];
  for (const selection of selections) {
    const plan = await client.planErasure(selection, { signal });
    if (!plan.started)
      throw new ErasureIncomplete(erasure, "nodes up to release 0.5 cannot verify an erasure, so upgrade all nodes");
    running = Math.max(running, plan.started.count);
    if (plan.events > 0) {
      remains.push(
        `events or timers still have data (${plan.events}, from position ${plan.first}), so stop their writer and erase them`,
      );
      break;
    }
  }
  if (running > 0) remains.push(`workflows that the events started are unfinished (${running}), so end them`);
  if (!last.gone) remains.push(`a retention lock keeps the data in the archive until ${lockedUntil(last)}`);
  if (request.row && (!first.started || (first.whole?.length ?? 0) >= maxWhole))
    remains.push("the node did not list all streams and workflows of the row, so verify them with a plan by stream");
  if (remains.length > 0) throw new ErasureIncomplete(erasure, remains.join("; "));
  return erasure;
}

/** Returns when the archive's last retention lock expires, unless a node still has the payloads in its own files. */
function lockedUntil({ nodes }: api.Erasure): string | undefined {
  if (!nodes.every((node) => node.gone)) return undefined;
  const archives = nodes.flatMap(({ archive }) => (archive ? [archive, ...(archive.earlier ?? [])] : []));
  return archives
    .flatMap((archive) => archive.kept_until ?? [])
    .sort()
    .at(-1);
}
