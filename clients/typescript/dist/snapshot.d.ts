export interface Snapshot<S> {
    /** Returns a state that the caller may modify. */
    copy(): S;
    /** Reports whether the snapshot was modified through a copy, which a shallow `clone` allows. */
    isModified?(): boolean;
}
/**
 * Returns a snapshot of `twin`, which was folded from the same events as `state` but independently. An object that occurs in
 * both was not created by the fold. It is a constant that the application may compare with ===, so copies share it.
 */
export declare function snapshotOfTwin<S>(state: S, twin: S): Snapshot<S> | undefined;
/** Returns a snapshot that uses the application's `clone`. */
export declare function snapshotByClone<S>(state: S, clone: (state: S) => S): Snapshot<S> | undefined;
