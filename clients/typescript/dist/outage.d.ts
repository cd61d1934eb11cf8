/** Reports the connection failures of a loop that retries forever: to its callback, or else as console warnings. */
export declare class Outage {
    #private;
    constructor(subject: string, interrupted: ((error: unknown) => void) | undefined);
    /** Records the failure of a request that was already retried for `retried` milliseconds. */
    failed(error: unknown, retried?: number): void;
    /** Records a successful response. */
    recovered(): void;
}
