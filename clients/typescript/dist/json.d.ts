/** Reads JSON. */
export declare function parse(text: string): unknown;
/**
 * Writes JSON on one line. It throws for numbers that JSON does not have, instead of writing null.
 */
export declare function stringify(value: unknown): string;
/** Returns a deep copy of a result of `parse`. */
export declare function copyJson<T>(value: T): T;
/** What is read after a value of the type `T` was written. */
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
 * `Then` if what is read may be no `T`. Nothing fits it otherwise, and neither if `T` is void or a type parameter. So
 * an overload with it leaves these to the next one, and generic functions keep their types.
 */
export type IfJsonChanges<T, Then> = unknown extends T ? Then : [T] extends [Unwritten] ? never : [Json<T>] extends [T] ? never : Then;
export {};
