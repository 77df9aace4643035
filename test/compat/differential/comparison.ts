/** Compares the responses of two sessions. Every field is compared unless this file or the step exempts it. */
import { apis } from '../../../src/protocol/apis.ts'
import { errorByCode } from '../../../src/protocol/errors.ts'
import { hasVersion } from '../../../src/protocol/schema/versions.ts'
import { readBatches, showBytes, showTime } from './batches.ts'
import { SESSION_PREFIX } from './session.ts'
import { DISCONNECTED } from './wire.ts'

const PROSE = new Set(['errorMessage', 'acknowledgeErrorMessage', 'batchIndexErrorMessage', 'documentation'])

/** These differ between any two clusters, so only their presence is compared. */
const PER_CLUSTER = new Set([
  'clusterId',
  'controllerId',
  'port',
  'logDir',
  'totalBytes',
  'usableBytes',
  'sessionId',
])

/** Beside an error code, clients read only these fields. The others hold filler. */
const READ_ON_ERROR = new Set([
  'errorCode',
  'recordErrors',
  'currentLeader',
  'baseOffset',
  'committedOffset',
  'groupState',
  'topics',
  'members',
  'replicaElectionResults',
])

/** The protocol does not order list items. They are matched by the first of these fields that they have. */
const IDENTIFIERS = [
  'name',
  'topic',
  'topicName',
  'topicId',
  'groupId',
  'transactionalId',
  'memberId',
  'resourceName',
  'key',
  'partitionIndex',
  'partitionId',
  'partition',
  'index',
  'batchIndex',
  'apiKey',
  'nodeId',
  'brokerId',
  'replicaId',
]

/** Lists of numbers whose order has a meaning. */
const ORDERED = new Set(['replicaNodes', 'replicas'])

/** @returns `{ version, text }` for each difference, with the text `API | label | field | Kafka's value -> Millrace's value`. */
export function findDifferences(kafka, millrace) {
  const found = []
  for (let at = 0; at < Math.max(kafka.steps.length, millrace.steps.length); at++) {
    const [expected, actual] = [kafka.steps[at], millrace.steps[at]]
    const { api, label, version } = expected ?? actual
    const report = (path, a, b) =>
      found.push({ version, text: `${api} | ${label} | ${path} | ${show(a)} -> ${show(b)}` })
    if (expected?.label !== actual?.label) {
      report('(next step)', expected?.label, actual?.label)
      break
    }
    compareValues(normalize(kafka, expected), normalize(millrace, actual), [], report)
  }
  return found
}

function compareValues(a, b, path, report) {
  if (!isObject(a) || !isObject(b)) {
    if (a !== b) report(path.join('/'), a, b)
  } else if ([a.errorCode, b.errorCode].includes(DISCONNECTED.errorCode)) {
    if (a.errorCode !== b.errorCode) report('(response)', a, b)
  } else {
    const keys = a.errorCode === b.errorCode ? Object.keys({ ...a, ...b }) : ['errorCode']
    for (const key of keys) compareValues(a[key], b[key], [...path, key], report)
  }
}

const isObject = (value) => typeof value === 'object' && value !== null

function show(value) {
  if (value === undefined) return 'absent'
  return isObject(value) || value === '' ? JSON.stringify(value) : String(value)
}

function normalize({ prefix, aliases }, { api, version, response, ignore }) {
  const text = (value) => (aliases.get(value) ?? value).replaceAll(prefix, '')

  function struct(shape, value) {
    const isCompared = ([name, field]) =>
      hasVersion(field.versions, version) &&
      !PROSE.has(name) &&
      !ignore.includes(name) &&
      (!value.errorCode || READ_ON_ERROR.has(name))
    return Object.fromEntries(
      Object.entries(shape)
        .filter(isCompared)
        .map(([name, field]) => [name, convert(name, field, value[name])]),
    )
  }

  function structList({ shape }, items) {
    const identifiers = IDENTIFIERS.filter(
      (name) => name in shape && hasVersion(shape[name].versions, version) && !ignore.includes(name),
    )
    const byKey = {}
    for (const [at, item] of items.entries()) {
      let key = text(String(identifiers.map((name) => item[name]).find((id) => id !== null) ?? at))
      if (SESSION_PREFIX.test(key)) continue // belongs to another session
      while (Object.hasOwn(byKey, key)) key += '+'
      byKey[key] = struct(shape, item)
    }
    return byKey
  }

  function convert(name, field, value) {
    if (field.kind === 'records')
      return readBatches(value).map((batch) => ({
        ...batch,
        producerId: aliases.get(batch.producerId) ?? batch.producerId,
      }))
    if (value === null || value === undefined) return value
    if (PER_CLUSTER.has(name)) return [-1, 0, ''].includes(value) ? value : 'set'
    if (/errorCode$/i.test(name)) return errorByCode(value).code === value ? errorByCode(value).name : value
    if (name === 'producerId') return aliases.get(value) ?? value
    if (/(timestamp|AppendTimeMs|StartTimeMs)$/i.test(name)) return showTime(value)
    if (field.kind === 'bytes')
      return showBytes(Buffer.from(text(Buffer.from(value).toString('latin1')), 'latin1'))
    if (field.kind === 'struct') return struct(field.shape, value)
    if (field.kind !== 'array') return typeof value === 'string' ? text(value) : value
    if (field.items.kind === 'struct') return structList(field.items, value)
    const items = value.map((item) => convert('', field.items, item))
    return `[${ORDERED.has(name) ? items : items.sort()}]`
  }

  return response === DISCONNECTED ? response : struct(apis[api].response.shape, response)
}
