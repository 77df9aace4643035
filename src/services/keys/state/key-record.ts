/**
 * The records of `__millrace_keys`. Every change is one revision record followed by its entry and lease records, in one batch.
 *
 *   key   := type: int16 | fields             type 0: revision (no fields), 1: entry (its key), 2: lease (its ID)
 *   value := version: int16 = 0 | fields      a tombstone deletes the entry or ends the lease
 *
 * The revision record has one key and is never deleted, so compaction cannot lower the revision. Fields are in the flexible
 * encoding of the protocol; a later version may add tagged ones. The TTL fields are written from feature level 4 on.
 */
import { ByteReader } from '../../../bytes/byte-reader.ts'
import {
  bool,
  bytes,
  int32,
  int64,
  message,
  string,
  struct,
  type Infer,
} from '../../../protocol/schema/fields.ts'
import type { RecordCodec } from '../../../coordinator/record-codec.ts'
import { decodeWhole, encodePrefixed } from '../../../coordinator/prefixed-message.ts'

export interface Entry {
  readonly key: string
  readonly value: Uint8Array
  /** The revision of the last put. */
  readonly revision: number
  readonly createRevision: number
  readonly leaseId: number
  /**
   * Whether the entry is a claim: a key with which a client holds or waits for a lock. A claim never changes, and ends only with
   * its lease.
   */
  readonly isClaim: boolean
  /** The user who last wrote the entry. Its memory counts towards that user's limit. */
  readonly user: string
  /** The time to live; 0 for none. */
  readonly ttlMs: number
  /** When the key expires, in store time (the coordinators' total running time, see key-expiry.ts). 0 without a TTL. */
  readonly expiresAtMs: number
}

export interface Lease {
  readonly ttlMs: number
  /** The user to whom the lease was granted. */
  readonly user: string
  readonly clientId: string
  readonly clientHost: string
}

/** The last cluster recovery that the store has adjusted its revision for. */
export interface Recovery {
  readonly count: number
  /** The revision at which the store continued after the recovery; 0 if there was none. */
  readonly revision: number
}

export const NO_RECOVERY: Recovery = { count: 0, revision: 0 }

export type KeyRecord =
  /** A revision record. The revision's `recordCount` entry and lease records follow it, unless compaction has removed some. */
  | {
      readonly kind: 'revision'
      readonly revision: number
      readonly recordCount: number
      readonly recovery: Recovery
      /** The store time (the coordinators' total running time, see key-expiry.ts) of this revision. 0 while no key has a TTL. */
      readonly timeMs: number
    }
  | { readonly kind: 'entry'; readonly key: string; readonly entry: Entry | null }
  | { readonly kind: 'lease'; readonly id: number; readonly lease: Lease | null }

const REVISION_TYPE = 0
const ENTRY_TYPE = 1
const LEASE_TYPE = 2
const VERSION = 0
const REVISION_KEY = Uint8Array.of(0, REVISION_TYPE)

const KEY_FORMAT = { versions: '0', flexible: 'none' } as const
const VALUE_FORMAT = { versions: '0', flexible: '0+' } as const

const EntryKey = message('EntryKey', KEY_FORMAT, { key: string() })
const LeaseKey = message('LeaseKey', KEY_FORMAT, { id: int64() })
const RevisionValue = message('RevisionValue', VALUE_FORMAT, {
  revision: int64(),
  recordCount: int32(),
  recovery: struct({ count: int32(), revision: int64() }, { tag: 0 }),
  timeMs: int64({ tag: 1 }),
})
const EntryValue = message('EntryValue', VALUE_FORMAT, {
  value: bytes(),
  revision: int64(),
  createRevision: int64(),
  leaseId: int64(),
  isClaim: bool(),
  user: string(),
  ttlMs: int64({ tag: 0 }),
  expiresAtMs: int64({ tag: 1 }),
})
const LeaseValue = message('LeaseValue', VALUE_FORMAT, {
  ttlMs: int32(),
  user: string(),
  clientId: string(),
  clientHost: string(),
})

export const KEY_CODEC: RecordCodec<KeyRecord> = {
  encode(record) {
    switch (record.kind) {
      case 'revision':
        return { key: REVISION_KEY, value: encodePrefixed(VERSION, RevisionValue, VERSION, record) }
      case 'entry':
        return {
          key: encodePrefixed(ENTRY_TYPE, EntryKey, VERSION, record),
          value: record.entry && encodePrefixed(VERSION, EntryValue, VERSION, record.entry),
        }
      case 'lease':
        return {
          key: encodePrefixed(LEASE_TYPE, LeaseKey, VERSION, record),
          value: record.lease && encodePrefixed(VERSION, LeaseValue, VERSION, record.lease),
        }
    }
  },

  decode(keyBytes, valueBytes) {
    const keyReader = new ByteReader(keyBytes)
    const type = keyReader.int16()
    const reader = valueBytes && new ByteReader(valueBytes)
    if (reader !== null && reader.int16() !== VERSION) return null
    if (type === ENTRY_TYPE) {
      const { key } = decodeWhole(EntryKey, VERSION, keyReader) as Infer<typeof EntryKey>
      const stored = reader && (decodeWhole(EntryValue, VERSION, reader) as Infer<typeof EntryValue>)
      return { kind: 'entry', key, entry: stored && { key, ...stored } }
    }
    if (type === LEASE_TYPE) {
      const { id } = decodeWhole(LeaseKey, VERSION, keyReader) as Infer<typeof LeaseKey>
      return { kind: 'lease', id, lease: reader && (decodeWhole(LeaseValue, VERSION, reader) as Lease) }
    }
    if (type !== REVISION_TYPE || reader === null) return null
    return {
      kind: 'revision',
      ...(decodeWhole(RevisionValue, VERSION, reader) as Infer<typeof RevisionValue>),
    }
  },

  tooLargeError: () => 'MESSAGE_TOO_LARGE',
}
