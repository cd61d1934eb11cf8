export declare function parse(text: string): unknown;
/** Encodes JSON on one line. It throws for NaN and infinities instead of writing null. */
export declare function stringify(value: unknown): string;
/** Like `stringify`, but it also throws for a Set or a Map whose entries would be lost. */
export declare function stringifyEvents(value: unknown): string;
/** Returns a deep copy of a result of `parse`. */
export declare function copyJson<T>(value: T): T;
/** The type of a `T` after a round trip through JSON. */
export type Json<T> = unknown extends T ? T : T extends string | number | boolean | null ? T : T extends bigint ? number | bigint : T extends {
    toJSON(): infer J;
} ? Json<J> : T extends Unwritten ? null : T extends ReadonlyMap<unknown, unknown> | ReadonlySet<unknown> | RegExp ? Record<never, never> : T extends readonly (infer E)[] ? E[] extends T ? Json<E>[] : {
    [K in keyof T]: Json<T[K]>;
} : {
    [K in keyof T as IfWritten<T[K], K>]: Member<Required<T>[K]>;
};
type Unwritten = undefined | void | symbol | ((...given: never) => unknown);
type IfWritten<T, K> = unknown extends T ? K : [T] extends [undefined] ? K : [T] extends [Unwritten] ? never : K;
type Member<T> = unknown extends T ? T : T extends Unwritten ? undefined : Json<T>;
/**
 * Selects an overload: it resolves to `Then` if a round trip through JSON may change the type `T`, as for a `Date`. Otherwise, and for
 * void and type parameters, it matches no argument, so the compiler uses the next overload, which preserves `T`.
 */
export type IfJsonChanges<T, Then> = unknown extends T ? Then : [T] extends [Unwritten] ? never : [Json<T>] extends [T] ? never : Then;
export {};
