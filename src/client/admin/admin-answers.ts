/** Converts the responses to administrative requests into the results that the application gets. Control plane. */
import { ZERO_UUID } from '../../bytes/uuid.ts'
import type { ResponseOf } from '../../protocol/apis.ts'
import { errorByCode } from '../../protocol/errors.ts'
import type { ConfigDescription, ConfigSource, OffsetSpec, PartitionDescription } from './admin-types.ts'
import { oneOf, INT64_MAX, millisecondsOf } from '../check-options.ts'
import { brokerError, type ItemFailure, type ErrorLocation } from '../client-error.ts'
import { wholeNumber } from '../client-options.ts'
import { EARLIEST, LATEST, MAX_TIMESTAMP } from '../offset-lookup.ts'

/** The wire codes of the resource types that have a configuration. */
export const RESOURCE_TYPES = { topic: 2, broker: 4, group: 32 } as const

/** The sources of a config value, indexed by their wire code. */
const SOURCES: readonly ConfigSource[] = [
  'other',
  'topic',
  'broker',
  'cluster-default',
  'static',
  'default',
  'other',
  'other',
  'group',
]

interface ItemAnswer {
  readonly errorCode: number
  readonly errorMessage?: string | null
}

export function failuresOf<T extends ItemAnswer>(
  answers: readonly T[],
  describe: (one: T) => readonly [item: string, attempted: string, location: ErrorLocation],
): ItemFailure[] {
  return answers
    .filter(({ errorCode }) => errorCode !== 0)
    .map((one) => {
      const [item, attempted, location] = describe(one)
      return { item, error: brokerError(attempted, one.errorCode, one.errorMessage ?? null, location) }
    })
}

/** Whether the broker did nothing because it is not the controller: NOT_CONTROLLER is the top-level error, or the error of every item. */
export function wasSentToWrongBroker(answer: object): boolean {
  if ('errorCode' in answer) return isNotController(Number(answer.errorCode))
  const items = Object.values(answer).find((value): value is ItemAnswer[] => Array.isArray(value)) ?? []
  return items.length > 0 && items.every(({ errorCode }) => isNotController(errorCode))
}

function isNotController(errorCode: number | undefined): boolean {
  return errorCode !== undefined && errorByCode(errorCode).name === 'NOT_CONTROLLER'
}

type PartitionAnswer =
  | ResponseOf<'Metadata'>['topics'][number]['partitions'][number]
  | ResponseOf<'DescribeTopicPartitions'>['topics'][number]['partitions'][number]

export function describePartition(one: PartitionAnswer): PartitionDescription {
  return {
    partition: one.partitionIndex,
    leader: countOrNull(one.leaderId),
    leaderEpoch: one.leaderEpoch,
    replicas: one.replicaNodes,
    isr: one.isrNodes,
    eligibleLeaderReplicas: 'eligibleLeaderReplicas' in one ? (one.eligibleLeaderReplicas ?? []) : [],
    lastKnownEligibleLeaders: 'lastKnownElr' in one ? (one.lastKnownElr ?? []) : [],
    offlineReplicas: one.offlineReplicas,
    ...('hasUnacceptedLoss' in one && one.hasUnacceptedLoss ? { hasUnacceptedLoss: true } : {}),
  }
}

export function configEntry(
  one: ResponseOf<'DescribeConfigs'>['results'][number]['configs'][number],
): ConfigDescription['configs'][number] {
  return {
    name: one.name,
    value: one.value,
    source: SOURCES[one.configSource] ?? 'other',
    isReadOnly: one.readOnly,
    isSensitive: one.isSensitive,
    synonyms: one.synonyms.map(({ name, value, source }) => ({
      name,
      value,
      source: SOURCES[source] ?? 'other',
    })),
    documentation: one.documentation === '' ? null : one.documentation,
  }
}

export function describeResource({
  resourceType,
  resourceName,
}: {
  resourceType: number
  resourceName: string
}): string {
  return `${resourceTypeOf(resourceType)} '${resourceName}'`
}

export function resourceTypeOf(wireType: number): keyof typeof RESOURCE_TYPES {
  if (wireType === RESOURCE_TYPES.group) return 'group'
  return wireType === RESOURCE_TYPES.topic ? 'topic' : 'broker'
}

const ENDS = { earliest: EARLIEST, latest: LATEST, 'max-timestamp': MAX_TIMESTAMP } as const

/**
 * Converts an offset spec to a ListOffsets timestamp.
 *
 * @throws {ClientError} `CLIENT_BAD_ARGUMENT`, also for a negative time, which the broker would read as a special value such as `LATEST`.
 */
export function timestampFor(at: OffsetSpec): number {
  if (typeof at === 'object') return wholeNumber('timestamp', millisecondsOf(at), 0, INT64_MAX)
  return ENDS[oneOf('at', at, ['earliest', 'latest', 'max-timestamp'])]
}

export function idOrNull(topicId: string): string | null {
  return topicId === ZERO_UUID ? null : topicId
}

export function countOrNull(count: number): number | null {
  return count < 0 ? null : count
}
