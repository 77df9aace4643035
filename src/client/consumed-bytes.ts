/** The declared types of consumed keys, values and header values. runtime.ts has the class behind them. */

/** Node's entry points add `bytes: Buffer` (src/node/client-runtime.ts). */
// eslint-disable-next-line @typescript-eslint/no-empty-object-type -- it exists to be augmented
export interface PlatformTypes {}

/** A raw key or value as a consumer or queue returns it: a `Buffer` on Node, and a `Uint8Array` in browsers. */
export type ConsumedBytes = PlatformTypes extends { readonly bytes: infer Bytes } ? Bytes : Uint8Array

/**
 * Consumed bytes in a type that applications also construct, such as a record in a test. It accepts any `Uint8Array`, and on Node
 * has the `toString(encoding)` of a `Buffer`.
 */
export type RecordBytes = Pick<ConsumedBytes, 'toString'> & Uint8Array
