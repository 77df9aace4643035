/**
 * How V8 collects in a process that is a broker and nothing else. A library has no say in how its host collects: whoever owns the
 * process asks for it (`StartBrokerOptions.ownsProcess`).
 *
 * The heap of a broker is small (some 11 MB). What costs are the buffers outside of it: each read of a socket or a file makes
 * one, needed for milliseconds.
 *
 * - V8 counts them towards the heap, and at its usual growth marks that anew for every 20 MB received. Where young collections free
 *   them in time it need not. Three replicas of 1 KiB records on two cores, medians of five, in turns: with 210 % they took 145, 186
 *   and 149 MB/s, with 250 % 210, 205 and 212; and with that 239, 231 and 215, with 320 % 263, 278 and 234. With 250 % the three have
 *   459 MiB at the highest, and with 320 % 494, where 450 are wanted.
 * - V8 lets the space for what is young grow to twice 16 MB. That made three replicas no faster, and took 483 instead of 417 MB
 *   once they had served small requests, 546 instead of 470 after large ones.
 * - What is young is so little that threads which help to collect it only have to be waited for, up to 9 ms where the cores are busy.
 *   Single requests cost the three 36 µs each with them and 30 without (medians of seven, in turns).
 * - V8 13 (Node 24) has a bound of its own for them, which full collections alone keep, one for every 64 MB received: no young
 *   collection comes in time any more. There they are asked for, at 0.4 ms each. Three replicas, 100 B records, Node 26, 2 cores:
 *   24 ms of processor time a megabyte without, 16 with.
 */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

/** How much the heap may grow until the next full collection, in percent of what was alive after the last. */
const GROWTH_PERCENT = 250
/** By how much the space for what is young grows when it fills up: it stays as small as it was when the broker started. */
const YOUNG_GROWTH_FACTOR = 1

/** Whether this V8 must be asked for young collections. */
export const NEEDS_YOUNG_COLLECTIONS = Number.parseInt(process.versions.v8, 10) >= 13
/** More than the newest records that a log keeps (4 MiB): what lives through two collections is left to the full ones. */
export const BYTES_BETWEEN_COLLECTIONS = 8 * 1024 * 1024

// Of the process, as its heap is.
let collectYoung: (() => void) | null = null
let bytesSince = 0

/** From now on this process collects as suits a broker. */
export function tuneBrokerHeap(): void {
  setFlagsFromString(`--heap-growing-percent=${GROWTH_PERCENT}`)
  setFlagsFromString(`--semi-space-growth-factor=${YOUNG_GROWTH_FACTOR}`)
  setFlagsFromString('--no-parallel-scavenge')
  if (collectYoung !== null || !NEEDS_YOUNG_COLLECTIONS) return
  // V8 has no other way to ask, and gives this one to contexts that are made while the flag is set.
  setFlagsFromString('--expose-gc')
  const gc = runInNewContext('gc') as (options: { readonly type: 'minor' }) => void
  setFlagsFromString('--no-expose-gc')
  collectYoung = () => gc({ type: 'minor' })
}

/** So many bytes were read into buffers of their own. Data plane. */
export function readIntoBuffers(bytes: number): void {
  if (collectYoung === null) return
  bytesSince += bytes
  if (bytesSince < BYTES_BETWEEN_COLLECTIONS) return
  bytesSince = 0
  setImmediate(collectYoung) // After this turn, which may still need them.
}
