/** The group settings that govern delivery in a share group: Kafka's (KIP-932, KIP-1191), and Millrace's delays. */
import type { Principal } from '../security/principal.ts'
import { arePriorities, DEFAULT_PRIORITY, PRIORITIES_RULE } from '../queue-model/queue-topics.ts'
import {
  booleanConfig,
  defineConfig,
  intConfig,
  splitList,
  wordConfig,
  type ConfigOf,
} from './config-table.ts'
import { findTopicNameProblem } from './topic-name.ts'

/** Where a group starts without a stored position. A number is a duration before now, in ms. */
export type OffsetReset = 'latest' | 'earliest' | number

/** The user who last chose where, or whether, dead letters are copied. Recorded only if ACLs or a token's scope restrict that user. */
export interface DeadLetterSetter {
  readonly principal: Principal
  readonly clientHost: string
}

const DURATION = /^by_duration:P(?=.)(?:(\d+)D)?(?:T(?=.)(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d+)?)S)?)?$/
const DURATION_UNITS_MS = [86_400_000, 3_600_000, 60_000, 1000]

export const shareConfigShape = {
  offsetReset: defineConfig(
    {
      name: 'share.auto.offset.reset',
      fallback: 'latest',
      documentation: 'Where a share group starts in a partition for which it has no state.',
    },
    'string',
    'latest, earliest or by_duration:PnDTnHnMn.nS',
    parseOffsetReset,
  ),
  isolationLevel: wordConfig({
    name: 'share.isolation.level',
    words: ['read_committed', 'read_uncommitted'],
    fallback: 'read_uncommitted',
    documentation: 'With read_committed, records of open and aborted transactions are not delivered.',
  }),
  allowsRenewal: booleanConfig({
    name: 'share.renew.acknowledge.enable',
    fallback: 'true',
    documentation: 'Whether members may renew their locks.',
  }),
  deliveryCountLimit: intConfig({
    name: 'share.delivery.count.limit',
    min: 1,
    fallback: '5',
    synonyms: ['group.share.delivery.count.limit'],
    documentation: 'Deliveries of a record after which it is dead-lettered or archived.',
  }),
  recordLocksMax: intConfig({
    name: 'share.partition.max.record.locks',
    min: 100,
    fallback: '2000',
    synonyms: ['group.share.partition.max.record.locks'],
    documentation: 'Records of one partition that may be locked at a time.',
  }),
  lockDurationMs: intConfig({
    name: 'share.record.lock.duration.ms',
    min: 1000,
    fallback: '30000',
    synonyms: ['group.share.record.lock.duration.ms'],
    documentation: 'How long a delivered record stays locked without a renewal.',
  }),
  retryBackoffMs: intConfig({
    name: 'share.retry.backoff.ms',
    min: 0,
    fallback: '0',
    documentation:
      'Delay before a record is redelivered after a release or lock expiry. It doubles with each delivery.',
  }),
  retryBackoffMsMax: intConfig({
    name: 'share.retry.backoff.max.ms',
    min: 0,
    fallback: '300000',
    documentation: 'The delay at which the retry backoff stops doubling.',
  }),
  retryJitterPercent: intConfig({
    name: 'share.retry.jitter.percent',
    min: 0,
    max: 100,
    fallback: '0',
    documentation: 'Each retry backoff is shortened by a random part of up to this percentage.',
  }),
  priorities: defineConfig<readonly string[]>(
    {
      name: 'share.priorities',
      fallback: DEFAULT_PRIORITY,
      documentation:
        'The order in which topics are served. The priority P is the topic GROUP-priority-P, and normal is any other topic.',
    },
    'list',
    PRIORITIES_RULE,
    (text) => (arePriorities(splitList(text)) ? splitList(text) : undefined),
  ),
  storesOutcomes: booleanConfig({
    name: 'share.outcomes.enable',
    fallback: 'false',
    documentation: 'Whether the progress and outcomes of jobs are written to the topic GROUP-outcomes.',
  }),
  honorsNotBefore: booleanConfig({
    name: 'share.not.before.enable',
    fallback: 'false',
    documentation:
      'Whether the record header millrace-not-before, a Unix time in ms, delays the first delivery.',
  }),
  ordersByKey: booleanConfig({
    name: 'share.key.order.enable',
    fallback: 'false',
    documentation: 'Whether the records of one key are delivered one at a time, in order.',
  }),
  keyConcurrency: intConfig({
    name: 'share.key.concurrency',
    min: 0,
    fallback: '0',
    documentation:
      'Records of one key that may be locked at a time, in any order. 0 is no limit. It excludes share.key.order.enable.',
  }),
  adaptsPrefetch: booleanConfig({
    name: 'share.adaptive.prefetch.enable',
    fallback: 'false',
    documentation:
      "Whether Millrace's workers acquire records ahead while their handlers take only milliseconds.",
  }),
  isPaused: booleanConfig({
    name: 'share.paused',
    fallback: 'false',
    documentation: 'Whether delivery to all members is paused. They can still acknowledge what they hold.',
  }),
  rateLimit: intConfig({
    name: 'share.rate.limit.records',
    min: 0,
    fallback: '0',
    documentation:
      'Deliveries in each share.rate.limit.interval.ms, over all members and partitions. 0 is no limit.',
  }),
  rateLimitIntervalMs: intConfig({
    name: 'share.rate.limit.interval.ms',
    min: 1,
    fallback: '1000',
    documentation: 'The interval over which the deliveries of share.rate.limit.records are spread evenly.',
  }),
  deadLetterTopic: defineConfig(
    {
      name: 'errors.deadletterqueue.topic.name',
      fallback: '',
      documentation:
        'Topic for records that are rejected or reach the delivery count limit. If empty, they are archived without a copy.',
    },
    'string',
    'empty, or a topic name that does not start with two underscores',
    (text) =>
      text === '' || (findTopicNameProblem(text) === null && !text.startsWith('__')) ? text : undefined,
  ),
  copiesDeadLetters: booleanConfig({
    name: 'errors.deadletterqueue.copy.record.enable',
    fallback: 'true',
    documentation:
      'Whether a dead letter has the key, value and headers of the original, or only its origin.',
  }),
  declaredSettings: defineConfig<ReadonlyMap<string, string | null>>(
    {
      name: 'share.declared.settings',
      fallback: '',
      lengthMax: 4096,
      documentation:
        'Set by the broker: the settings that handles last declared. A handle stores only a setting that differs from these.',
    },
    'string',
    'left to the broker',
    parseDeclared,
  ),
  deadLetterSetter: defineConfig<DeadLetterSetter | null>(
    {
      name: 'errors.deadletterqueue.set.by',
      fallback: '',
      isSensitive: true,
      lengthMax: 32_000,
      documentation:
        'Set by the broker: the user who chose the dead-letter topic. Records are copied only while that user may read them.',
    },
    'string',
    'left to the broker',
    parseSetter,
  ),
} as const

export type ShareConfig = ConfigOf<typeof shareConfigShape>

function parseSetter(text: string): DeadLetterSetter | null | undefined {
  if (text === '') return null
  try {
    const { principal, clientHost } = JSON.parse(text) as DeadLetterSetter
    const lists = principal.scope === undefined ? [] : [principal.scope.topics, principal.scope.operations]
    const isValid =
      typeof principal.name === 'string' && typeof clientHost === 'string' && lists.every(Array.isArray)
    return isValid ? { principal, clientHost } : undefined
  } catch {
    // Not JSON, or not an object with a principal.
    return undefined
  }
}

function parseDeclared(text: string): ReadonlyMap<string, string | null> | undefined {
  try {
    const entries = Object.entries(JSON.parse(text || '{}') as Record<string, string | null>)
    return entries.every(([, value]) => value === null || typeof value === 'string')
      ? new Map(entries)
      : undefined
  } catch {
    // Not JSON, or not an object.
    return undefined
  }
}

function parseOffsetReset(text: string): OffsetReset | undefined {
  if (text === 'latest' || text === 'earliest') return text
  const match = DURATION.exec(text)
  if (match === null) return undefined
  return DURATION_UNITS_MS.reduce((sum, unitMs, index) => sum + unitMs * Number(match[index + 1] ?? 0), 0)
}
