/** Returns a new UUIDv7. */
export declare function newId(): string;
