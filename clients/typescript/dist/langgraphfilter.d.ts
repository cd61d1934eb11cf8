/** Reports whether a value matches a filter. A filter object contains operators such as `$gt`, or fields to match. */
export declare function matches(value: unknown, filter: unknown): boolean;
