import type { Cluster } from "./cluster.js";
import { type FollowRowsOptions } from "./followrows.js";
import { type RowsPage, type RowsPageOptions, type StateOptions } from "./rows.js";
/** Options of `followPage`. */
export type FollowPageOptions = Omit<RowsPageOptions, keyof StateOptions> & Pick<FollowRowsOptions, "interrupted" | "signal">;
/** Reads a page again after each change of its projection, and retries through outages. */
export declare function followPage<S>(cluster: Cluster, projection: string, options: FollowPageOptions): AsyncGenerator<RowsPage<S>, never, void>;
