export interface Snapshot<S> {
    /** Returns a state that the caller may modify. */
    copy(): S;
}
/**
 * Returns a cacheable snapshot of `twin`, a second state computed independently from the same events as `state`. An object that occurs
 * in both must be an application constant, which may be compared with ===, so copies share it. If `clone` does not make a faithful
 * copy, a state of plain data is copied without it.
 */
export declare function snapshotOfTwin<S>(state: S, twin: S, clone?: (state: S) => S): Snapshot<S> | undefined;
