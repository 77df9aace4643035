/**
 * The browser build uses this file in place of `engine.ts`, and always interprets. A page may forbid compiling strings, and reports even
 * the attempt. An interpreted message takes two to seven times as long as a compiled one: 1 to 4 µs for a Produce or Fetch with six
 * partitions (Node 20), not counting its records.
 */
import type { Codec, Message } from './fields.ts'
import { interpretCodec } from './interpreter.ts'

/** Strings are never compiled. */
export const canCompile = false

/** Makes the codec of `message` in `version`, one of its versions. */
export function codecFor(message: Message, version: number): Codec {
  return interpretCodec(message, version)
}
