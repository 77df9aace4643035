/**
 * The latest offset of each key, in a fixed amount of memory. A hash table with linear probing.
 *
 *   slot := identity: 4 × uint32 | offset + 1: high uint32, low uint32      24 bytes; offset + 1 = 0: free
 *   identity := length: uint8 | key, padded with zeros                      keys of up to 15 bytes
 *             | 0xff | 120 bits of the key's SipHash                        longer keys
 *
 * If two keys had the same identity, compaction would lose the older record. Among 2^24 long keys the probability is
 * 2^-73. The hash key is random for each pass, so a producer can neither raise that probability nor force long probe
 * sequences. Data plane.
 */
import { SipHash, type SipKey } from '../../bytes/siphash.ts'

const SLOT_WORDS = 6
const SLOT_BYTES = SLOT_WORDS * 4

/** Keys of up to this size are stored verbatim. */
const SHORT_KEY_BYTES = 15
const LONG_KEY_MARK = 0xff

/** The load factor at which the map is full. A hit then takes 2.5 probes on average. */
const LOAD_MAX = 0.75

const TWO_TO_32 = 0x1_0000_0000

/** The minimum size of the map. With less, a pass would make no useful progress. */
const OFFSET_MAP_BYTES_MIN = 4096

/**
 * What the map knows about a record. `superseded`: a later record has the same key. `latest`: the record is the newest of its
 * key. `unknown`: the map cannot tell.
 */
export type KeyVerdict = 'superseded' | 'latest' | 'unknown'

export class OffsetMap {
  /** The number of keys that fit. */
  readonly capacity: number
  readonly #slotCount: number
  readonly #slots: Uint32Array
  readonly #hash: SipHash
  readonly #identity = new Uint32Array(4)
  readonly #identityBytes = new Uint8Array(this.#identity.buffer)
  #count = 0

  /**
   * @param bytesMax - The memory limit, raised to `OFFSET_MAP_BYTES_MIN`.
   * @param keys - An upper bound on the number of keys. The map allocates no more than they need.
   */
  constructor(bytesMax: number, keys: number, hashKey: SipKey) {
    const slotsMax = Math.floor(Math.max(bytesMax, OFFSET_MAP_BYTES_MIN) / SLOT_BYTES)
    this.#slotCount = Math.min(slotsMax, Math.ceil((keys + 1) / LOAD_MAX) + 1)
    this.capacity = Math.max(1, Math.floor(this.#slotCount * LOAD_MAX))
    this.#slots = new Uint32Array(this.#slotCount * SLOT_WORDS)
    this.#hash = new SipHash(hashKey)
  }

  /** Keeps the higher of `offset` and the stored offset. @returns False if the key is new and the map is full. */
  put(key: Uint8Array, offset: number): boolean {
    const slots = this.#slots
    const at = this.#find(key)
    if (!isUsed(slots, at)) {
      if (this.#count >= this.capacity) return false
      slots.set(this.#identity, at)
      this.#count++
    } else if (offsetAt(slots, at) >= offset) return true
    slots[at + 4] = Math.floor((offset + 1) / TWO_TO_32)
    slots[at + 5] = (offset + 1) % TWO_TO_32
    return true
  }

  verdict(key: Uint8Array, offset: number): KeyVerdict {
    const at = this.#find(key)
    const latestOffset = isUsed(this.#slots, at) ? offsetAt(this.#slots, at) : -1
    if (latestOffset > offset) return 'superseded'
    return latestOffset === offset ? 'latest' : 'unknown'
  }

  /** The map's memory, to borrow while the map is not in use. Call `clear` before using the map again. */
  get memory(): Uint8Array {
    return new Uint8Array(this.#slots.buffer)
  }

  clear(): void {
    this.#slots.fill(0)
    this.#count = 0
  }

  /** The position of the key's slot, or of the free slot for it. Leaves the key's identity in `#identity`. */
  #find(key: Uint8Array): number {
    const identity = this.#identity
    const bytes = this.#identityBytes
    const { words } = this.#hash
    this.#hash.hash(key)
    if (key.length <= SHORT_KEY_BYTES) {
      identity.fill(0)
      bytes[0] = key.length
      for (let index = 0; index < key.length; index++) bytes[index + 1] = key[index]!
    } else {
      identity.set(words)
      bytes[0] = LONG_KEY_MARK
    }
    const slots = this.#slots
    const end = this.#slotCount * SLOT_WORDS
    let at = (words[3]! % this.#slotCount) * SLOT_WORDS
    while (
      isUsed(slots, at) &&
      (slots[at] !== identity[0] ||
        slots[at + 1] !== identity[1] ||
        slots[at + 2] !== identity[2] ||
        slots[at + 3] !== identity[3])
    ) {
      at += SLOT_WORDS
      if (at === end) at = 0
    }
    return at
  }
}

function isUsed(slots: Uint32Array, at: number): boolean {
  return slots[at + 5] !== 0 || slots[at + 4] !== 0
}

function offsetAt(slots: Uint32Array, at: number): number {
  return slots[at + 4]! * TWO_TO_32 + slots[at + 5]! - 1
}
