/** Describes the values that {@link parseTime} accepts, for error messages. */
export declare const timeFormats = "a duration such as \"15m\", a Date, or an RFC 3339 timestamp with a time zone";
/** Classifies a time argument as absolute (`at`) or relative (`in`). Returns undefined if it is neither. */
export declare function parseTime(time: Date | string): {
    at: string;
} | {
    in: string;
} | undefined;
/** Like {@link parseTime}, but throws if the time of a timer is invalid. */
export declare function timerTime(when: Date | string): {
    at: string;
} | {
    in: string;
};
