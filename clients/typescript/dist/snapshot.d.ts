export interface Snapshot<S> {
    /** Returns a state that the caller may modify. */
    copy(): S;
}
/**
 * Returns a snapshot of `twin`, which was folded from the same events as `state` but independently. An object that occurs in
 * both was not created by the fold. It is a constant that the application may compare with ===, so copies share it.
 * If `clone` is doubtful, plain data is copied without it.
 */
export declare function snapshotOfTwin<S>(state: S, twin: S, clone?: (state: S) => S): Snapshot<S> | undefined;
