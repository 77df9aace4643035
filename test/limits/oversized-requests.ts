/** Generates requests from the schemas in which one field is huge, repeated or numerous, and the rest is plausible. */
import { ZERO_UUID } from '../../src/bytes/uuid.ts'
import { hasVersion } from '../../src/protocol/schema/versions.ts'
import { recordsOf } from '../broker/authorization/support.ts'

export const PREFIX = 'app-'
export const TOPIC = `${PREFIX}topic`

const TOPIC_FIELD = /^(topic|topicName|topicNames|subscribedTopicNames|resourceName)$/
/** Values with which handlers get beyond their first checks. Other numbers are 0. */
const PLAUSIBLE = {
  acks: 1,
  timeoutMs: 1000,
  transactionTimeoutMs: 60_000,
  sessionTimeoutMs: 6000,
  rebalanceTimeoutMs: 1,
  generationId: -1,
  generationIdOrMemberEpoch: -1,
  producerId: -1,
  producerEpoch: -1,
  currentLeaderEpoch: -1,
  lastFetchedEpoch: -1,
  brokerId: -1,
  resourceType: 2,
  numPartitions: 1,
  replicationFactor: 1,
  maxBytes: 1000,
  maxRecords: 10,
  responsePartitionLimit: 2000,
  includeDocumentation: true,
  includeSynonyms: true,
  allowAutoTopicCreation: true,
  serverAssignor: 'uniform',
  committedMetadata: 'm'.repeat(100),
}
/** Empty unless they are the field under test. */
const OPTIONAL =
  /^(assignments|acknowledgementBatches|forgottenTopicsData|topicPartitions|configurationKeys)$/

/** The ways to oversize a request of this version: `{ path, kind }`, where the path lists field names. */
export function* mutationsOf(shape, version, path = []) {
  for (const [key, field] of Object.entries(shape)) {
    if (!hasVersion(field.versions, version)) continue
    const here = [...path, key]
    const content = field.items ?? field
    if (field.kind === 'array') for (const kind of ['repeated', 'numerous']) yield { path: here, kind }
    if (['string', 'bytes', 'records'].includes(content.kind)) {
      yield { path: here, kind: 'huge' }
      if (path.length > 0 || field.kind === 'array') yield { path: here, kind: 'many huge' }
      const hasArrayBeside = Object.values(shape).some(
        (other) => other !== field && other.kind === 'array' && hasVersion(other.versions, version),
      )
      if (hasArrayBeside) yield { path: here, kind: 'huge over many' }
    }
    if (content.shape !== null) yield* mutationsOf(content.shape, version, here)
  }
}

/**
 * - `repeated`, `numerous`: the array has `count` equal or distinct items.
 * - `huge`: the value has `length` characters or bytes.
 * - `huge over many`: so it has, and the arrays beside it have `count` items.
 * - `many huge`: the innermost array around it has many items, whose values differ only at the end.
 */
export function oversize(shape, version, { path, kind }, { count, length, topicId, groupId }) {
  const target = path.join('.')
  const parent = path.slice(0, -1).join('.')
  const join = (at, key) => (at === '' ? key : `${at}.${key}`)
  const isBytes = (field) => field.kind === 'bytes' || field.kind === 'records'
  const targetField = path.reduce((field, key) => (field.items ?? field).shape[key], { shape })
  const hugeCount = Math.max(2, Math.min(count, Math.floor(1_000_000 / length)))

  function itemCount(at, key, owner) {
    if (at === target && !kind.includes('huge')) return count
    if (kind === 'many huge' && at === (targetField.kind === 'array' ? target : parent)) return hugeCount
    if (kind === 'huge over many' && owner === parent && at !== target) return Math.min(count, 4000)
    return OPTIONAL.test(key) && !`${target}.`.startsWith(`${at}.`) ? 0 : 1
  }

  function valueOf(field, at, key, serial) {
    if (field.kind === 'struct') return structOf(field.shape, at, serial)
    const isHuge = at === target && kind.includes('huge')
    if (isBytes(field))
      return isHuge ? new Uint8Array(kind === 'many huge' ? length : 64 * length) : recordsOf()
    if (field.kind === 'uuid') return /Id$/.test(key) && at.includes('opic') ? topicId : ZERO_UUID
    if (field.kind === 'string') {
      if (isHuge) return PREFIX.padEnd(length - 6, 'x') + String(serial).padStart(6, '0')
      const isTopic = TOPIC_FIELD.test(key) || /opic\w*\.name$/.test(at)
      const plain = PLAUSIBLE[key] ?? (isTopic ? TOPIC : groupId)
      if (key === 'memberId' && serial === 0)
        return field.nullable.first <= version || 'memberEpoch' in shape ? 'm' : ''
      return serial === 0 ? plain : `${plain}-${serial}`
    }
    if (field.kind === 'bool') return PLAUSIBLE[key] ?? false
    return PLAUSIBLE[key] ?? (field.kind === 'int8' || field.kind.endsWith('16') ? 0 : serial)
  }

  function structOf(fields, owner, serial) {
    const entries = Object.entries(fields)
      .filter(([, field]) => hasVersion(field.versions, version))
      .map(([key, field]) => {
        const at = join(owner, key)
        const isUnused = /^(groupInstanceId|instanceId|subscribedTopicRegex|cursor)$/.test(key)
        const isPlainProduce = key === 'transactionalId' && 'acks' in shape
        if ((isUnused || isPlainProduce) && !target.startsWith(at)) return [key, null]
        if (field.kind !== 'array') return [key, valueOf(field, at, key, serial)]
        const item = (index) => valueOf(field.items, at, key, index)
        const size = itemCount(at, key, owner)
        return [
          key,
          kind === 'repeated'
            ? new Array(size).fill(item(0))
            : Array.from({ length: size }, (_, index) => item(index)),
        ]
      })
    return Object.fromEntries(entries)
  }

  return structOf(shape, '', 0)
}
