import type * as api from "./api.js";
import type { Append } from "./appends.js";
import type { Cluster } from "./cluster.js";
import { type Parted } from "./history.js";
import { type Writes } from "./newtimer.js";
import { type Delivery } from "./settling.js";
interface Circumstances {
    /** The stream of events that name none. */
    readonly stream: string | undefined;
    readonly conditions?: readonly api.Condition[];
    readonly settles: readonly Delivery[];
    /** The position at which the conditions were read, if it is known. */
    readonly read?: Parted;
    /** The node derives missing event IDs from an idempotency key. */
    readonly keyed?: boolean;
}
/** Returns the body of an append, and the highest position that it refers to. */
export declare function appendBody(cluster: Cluster, writes: Writes, circumstances: Circumstances): {
    append: Append;
    place: Parted;
};
export {};
