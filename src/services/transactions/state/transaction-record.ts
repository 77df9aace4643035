/**
 * The records of `__transaction_state`, in Kafka's format. Each holds the whole state of one transactional id, and a
 * tombstone removes the id.
 */
import { ByteReader } from '../../../bytes/byte-reader.ts'
import { OWN_TAG_FIRST } from '../../../protocol/schema/check.ts'
import {
  array,
  int16,
  int32,
  int64,
  int8,
  message,
  string,
  struct,
  type Infer,
} from '../../../protocol/schema/fields.ts'
import { hasVersion } from '../../../protocol/schema/versions.ts'
import type { RecordCodec } from '../../../coordinator/record-codec.ts'
import { decodeWhole, encodePrefixed } from '../../../coordinator/prefixed-message.ts'

/** The transaction states, indexed by the status code in the record. */
export const TRANSACTION_STATES = [
  'Empty',
  'Ongoing',
  'PrepareCommit',
  'PrepareAbort',
  'CompleteCommit',
  'CompleteAbort',
] as const
export type TransactionState = (typeof TRANSACTION_STATES)[number]

export interface ProducerIdentity {
  readonly producerId: number
  readonly producerEpoch: number
}

export interface TopicPartitions {
  readonly name: string
  readonly partitions: readonly number[]
}

/** An absent id, epoch or time. */
export const NONE = -1
export const NO_TOPICS: readonly TopicPartitions[] = []

export interface Transaction extends ProducerIdentity {
  readonly state: TransactionState
  /** The producer id before the epoch last overflowed. */
  readonly previousProducerId: number
  /** The producer id that takes over when the markers are written, if the epoch overflows. */
  readonly nextProducerId: number
  /** The epoch before the last bump. A producer with that epoch may still retry, and gets the current one. */
  readonly lastProducerEpoch: number
  readonly timeoutMs: number
  readonly topics: readonly TopicPartitions[]
  /** When the transaction started, in wall-clock ms. */
  readonly startMs: number
  readonly updateMs: number
  /** 2 if the decision bumped the epoch (KIP-890), otherwise 0. */
  readonly transactionVersion: number
}

export interface TransactionRecord {
  readonly transactionalId: string
  readonly value: Transaction | null
}

const RECORD_TYPE = 0
const KEY_VERSION = 0
const VALUE_VERSION = 1

const Key = message('TransactionLogKey', { versions: '0', flexible: 'none' }, { transactionalId: string() })

const Value = message(
  'TransactionLogValue',
  { versions: '0-1', flexible: '1+' },
  {
    producerId: int64(),
    producerEpoch: int16(),
    timeoutMs: int32(),
    status: int8(),
    topics: array(struct({ name: string(), partitions: array(int32()) }), { nullable: '0+' }),
    updateMs: int64(),
    startMs: int64(),
    previousProducerId: int64({ versions: '1+', tag: 0, fallback: NONE }),
    nextProducerId: int64({ versions: '1+', tag: 1, fallback: NONE }),
    transactionVersion: int16({ versions: '1+', tag: 2, fallback: 0 }),
    // Not in Kafka's record. With it, a retry of InitProducerId is recognized after a failover.
    lastProducerEpoch: int16({ versions: '1+', tag: OWN_TAG_FIRST, fallback: NONE }),
  },
)

export const TRANSACTION_CODEC: RecordCodec<TransactionRecord> = {
  encode({ transactionalId, value }) {
    const key = encodePrefixed(RECORD_TYPE, Key, KEY_VERSION, { transactionalId })
    if (value === null) return { key, value: null }
    const stored = { ...value, status: TRANSACTION_STATES.indexOf(value.state) }
    return { key, value: encodePrefixed(VALUE_VERSION, Value, VALUE_VERSION, stored) }
  },

  decode(key, value) {
    const keyReader = new ByteReader(key)
    if (keyReader.int16() !== RECORD_TYPE) return null
    const { transactionalId } = decodeWhole(Key, KEY_VERSION, keyReader) as Infer<typeof Key>
    if (value === null) return { transactionalId, value: null }
    const reader = new ByteReader(value)
    const version = reader.int16()
    if (!hasVersion(Value.versions, version)) return null
    const stored = decodeWhole(Value, version, reader) as Infer<typeof Value>
    const state = TRANSACTION_STATES[stored.status]
    if (state === undefined) return null
    return { transactionalId, value: { state, ...stored, topics: stored.topics ?? NO_TOPICS } }
  },

  tooLargeError: () => 'UNKNOWN_SERVER_ERROR',
}
