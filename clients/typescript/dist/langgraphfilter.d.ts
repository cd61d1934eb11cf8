/** Reports whether a value passes a filter. An object in a filter has operators such as `$gt`, or some members of the value. */
export declare function matches(value: unknown, filter: unknown): boolean;
