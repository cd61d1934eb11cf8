/**
 * The sequence of calls that each process made in this worker. A replay must make the same calls in the same order,
 * because it runs the same code with the same results.
 *
 * The key is the position of the start event, such as `812@LOG`. It includes the log ID because a restore can lose
 * steps, which may then return different results.
 */
export declare class Ways {
    #private;
    /** Returns the calls of a process. The caller appends to the array. */
    find(process: string): string[];
    forget(process: string): void;
}
