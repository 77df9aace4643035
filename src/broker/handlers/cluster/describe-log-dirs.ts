/**
 * DescribeLogDirs (API key 35): the data directory, the size of each partition in it, and the free space
 * (KIP-827). A request that names another broker reaches this handler only if it was not forwarded: that
 * broker is absent, or the client can reach it directly.
 */
import { COMMIT, PACKAGE_VERSION } from '../../../base/build-info.ts'
import { within } from '../../../base/wait.ts'
import type {
  DescribeLogDirsRequest,
  DescribeLogDirsResponseInput,
} from '../../../protocol/messages/describe-log-dirs.ts'
import { errorCode } from '../../../protocol/errors.ts'
import type { Partition } from '../../../replication/partition.ts'
import { findIneffectiveLimits } from '../../partitions/ineffective-limits.ts'
import { KEPT_COUNT_MAX } from '../../partitions/kept-data.ts'
import { findNearlyFull } from '../../limits/budget-use.ts'
import type { BrokerServices } from '../../services.ts'
import { toBroker, toReplica } from '../routes.ts'
import { CLUSTER_DENIED } from '../rule.ts'
import { onCluster } from './cluster-rules.ts'
import { BY_STATE } from '../api-limits.ts'
import { READ_ONLY, type ApiDeclaration } from '../api-declaration.ts'

/** The lag of a replica that has had no response from its leader yet (Kafka's INVALID_OFFSET_LAG). */
const UNKNOWN_LAG = -1
/**
 * How long to wait, before measuring sizes, for the segments below a new log start offset to be deleted. A follower reports its
 * new log start offset before it has deleted those segments.
 */
const TRIM_WAIT_MS = 2000

type TopicResponse = DescribeLogDirsResponseInput['results'][number]['topics'][number]

export const describeLogDirsApi: ApiDeclaration<'DescribeLogDirs'> = {
  authorize: onCluster('DESCRIBE', () => ({ ...CLUSTER_DENIED, results: [] })),
  handle: handleDescribeLogDirs,
  pipelining: 'none',
  limits: BY_STATE,
  retryError: 'REQUEST_TIMED_OUT',
  ...READ_ONLY,
  forwarding: {
    route(ports, { brokerId, topics }) {
      if (brokerId >= 0) return toBroker(ports, brokerId)
      const named = (topics ?? []).map(({ topic, partitions }) => ({ name: topic, indexes: partitions }))
      return toReplica(ports, named)
    },
    errorResponse: () => ({ errorCode: errorCode('REQUEST_TIMED_OUT'), results: [] }),
    maxWaitMs: () => 0,
    isLongPoll: false,
    fanOut: null,
  },
}

export async function handleDescribeLogDirs(
  services: BrokerServices,
  request: DescribeLogDirsRequest,
): Promise<DescribeLogDirsResponseInput> {
  const { brokerId } = request
  if (brokerId >= 0 && brokerId !== services.config.nodeId)
    return { errorCode: errorCode('BROKER_NOT_AVAILABLE'), results: [] }
  if (services.isDiskStalled())
    return {
      results: [{ errorCode: errorCode('KAFKA_STORAGE_ERROR'), logDir: services.logs.directory, topics: [] }],
    }
  // The requested partitions by topic. A partition may come with an offset, for which the response previews the effect of a
  // DeleteRecords.
  const wanted =
    request.topics &&
    new Map(
      request.topics.map(({ topic, partitions, trimOffsets }) => [
        topic,
        new Map(partitions.map((index, at) => [index, trimOffsets[at]])),
      ]),
    )
  const trimOffsetOf = ({ topic, index }: Partition): number | undefined => wanted?.get(topic)?.get(index)
  const trimmed = [...services.partitions.partitions()].filter((each) => trimOffsetOf(each) !== undefined)
  if (trimmed.length > 0)
    await within(services.clock, TRIM_WAIT_MS, Promise.all(trimmed.map(({ log }) => log.trim.settled())))
  const topics = new Map<string, TopicResponse['partitions'][number][]>()
  for (const partition of services.partitions.partitions()) {
    const { topic, index, log, lag } = partition
    if (wanted !== null && wanted.get(topic)?.has(index) !== true) continue
    const partitions = topics.get(topic) ?? []
    topics.set(topic, partitions)
    const offsetLag = lag ?? UNKNOWN_LAG
    const trimOffset = trimOffsetOf(partition)
    partitions.push({
      partitionIndex: index,
      partitionSize: log.sizeBytes,
      offsetLag,
      isFutureKey: false,
      corruptSegments: log.scrub.faults.length,
      isIncomplete: log.isIncomplete,
      trim: trimOffset === undefined ? null : log.trim.effectOf(trimOffset),
      ...services.remote.statusOf(partition),
    })
  }
  const { state: spaceState, ...space } = await services.logs.space()
  const listed = <T extends { topic: string | null; partition: number | null }>(all: readonly T[]): T[] =>
    all
      .filter(
        ({ topic, partition }) => wanted === null || wanted.get(topic ?? '')?.has(partition ?? -1) === true,
      )
      .slice(0, KEPT_COUNT_MAX)
  const setAside = listed(await services.logs.listSetAside()).map((file) => ({
    ...file,
    partitionIndex: file.partition ?? -1,
  }))
  const keptLogs = listed(await services.logs.keptLogs.list([...services.logs.quarantined.keys()]))
  return {
    bucket: services.remote.describeBucket(),
    unreachableBrokers: services.unreachableIds(),
    fullBudgets: findNearlyFull(services.limits.measure(), services.heapLimitBytes),
    retentionNotes: [
      ...(await services.retention.describe()),
      ...findIneffectiveLimits(services.partitions.partitions(), services.clock, spaceState),
    ],
    appendNotes: [
      ...services.deduplication.describe(services.config.nodeId),
      ...services.jobNames.describe(services.config.nodeId),
      ...services.appendChecks.keyPlacement.describe(),
    ],
    brokerVersion: PACKAGE_VERSION,
    brokerCommit: COMMIT,
    results: [
      {
        errorCode: errorCode(services.logs.failure === null ? 'NONE' : 'KAFKA_STORAGE_ERROR'),
        logDir: services.logs.directory,
        topics: [...topics].map(([name, partitions]) => ({ name, partitions })),
        ...space,
        spaceState,
        setAside,
        keptLogs,
      },
    ],
  }
}
