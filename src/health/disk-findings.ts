/** Health findings about low disk space and set-aside records. */
import { humanCount } from '../base/human-count.ts'
import {
  ClientError,
  type Admin,
  type AdminOptions,
  type LogDirDescription,
  type TopicDescription,
} from '../client.ts'
import type { Finding } from './finding.ts'
import { adviseOnSpace, type TopicConfigs } from './space-advice.ts'

type LogDir = Pick<LogDirDescription, 'brokerId' | 'path'> &
  Partial<Pick<LogDirDescription, 'partitions' | 'spaceState' | 'setAside' | 'keptLogs'>>
type SetAsideFile = NonNullable<LogDir['setAside']>[number]

const NO_RESPONSE: ReadonlySet<string> = new Set([
  'CLIENT_TIMED_OUT',
  'CLIENT_DISCONNECTED',
  'CLIENT_CANNOT_CONNECT',
  'REQUEST_TIMED_OUT',
])

export function isNoResponse(error: unknown): boolean {
  return error instanceof ClientError && NO_RESPONSE.has(error.code)
}

export interface DiskFacts {
  readonly logDirs: readonly LogDirDescription[]
  /** Brokers that report a stalled or failed disk, in ascending order. */
  readonly stalledIds: readonly number[]
  /** Brokers that could not be reached, or did not respond in time. */
  readonly unresponsiveIds: readonly number[]
}

/** Queries each broker separately, so that one broker's failure does not hide the others' results. */
export async function describeDisks(
  admin: Admin,
  brokerIds: readonly number[],
  options: AdminOptions,
): Promise<DiskFacts> {
  const stalledIds: number[] = []
  const unresponsiveIds: number[] = []
  const logDirs = await Promise.all(
    brokerIds.map((id) =>
      admin.describeLogDirs([id], options).catch((error: unknown): LogDirDescription[] => {
        if (error instanceof ClientError && error.code === 'KAFKA_STORAGE_ERROR') stalledIds.push(id)
        if (isNoResponse(error)) unresponsiveIds.push(id)
        return []
      }),
    ),
  )
  return { logDirs: logDirs.flat(), stalledIds: stalledIds.sort((a, b) => a - b), unresponsiveIds }
}

export function findDiskProblems(
  logDirs: readonly LogDir[],
  topics: readonly TopicDescription[],
  configs?: TopicConfigs,
): Finding[] {
  return [
    ...findLowDisks(logDirs, topics, configs),
    ...logDirs.flatMap((logDir) => findLostRecords(logDir, topics)),
  ]
}

/**
 * Returns a note for each broker that keeps stray, quarantined or set-aside data. Torn writes at the end of a log are normal
 * after a crash, and are left out.
 */
export function findKeptData(logDirs: readonly LogDir[]): Omit<Finding, 'status' | 'name'>[] {
  return logDirs.flatMap(({ brokerId, keptLogs = [], setAside = [] }) => {
    const kept = [...keptLogs, ...setAside.filter(({ cause, isRestored }) => cause !== 'torn' && !isRestored)]
    const [largest] = kept.toSorted((a, b) => b.bytes - a.bytes)
    if (largest === undefined) return []
    const bytes = kept.reduce((sum, each) => sum + each.bytes, 0)
    const more = kept.length > 1 ? ` and ${kept.length - 1} more` : ''
    return {
      message: `Broker ${brokerId} keeps ${humanCount(bytes)} bytes of stray, quarantined or set-aside data: ${largest.path}${more}`,
      advice: '`millrace salvage` lists it and copies its records to a topic; delete what you do not need',
      partitions: [
        ...new Set(kept.flatMap(({ topic, partition }) => (topic === null ? [] : `${topic}-${partition!}`))),
      ],
    }
  })
}

function findLowDisks(
  logDirs: readonly LogDir[],
  topics: readonly TopicDescription[],
  configs: TopicConfigs | undefined,
): Finding[] {
  const low = logDirs.filter(({ spaceState }) => spaceState === 'low')
  if (low.length === 0) return []
  const where = low.map(({ brokerId, path }) => `${path} of broker ${brokerId}`).join(', ')
  return [
    {
      status: 'degraded',
      name: 'disk-low',
      message: `Disk space is low in ${where}: records are rejected when only the reserve is left`,
      advice: adviseOnSpace(low, topics, configs),
      partitions: [],
    },
  ]
}

function findLostRecords(logDir: LogDir, topics: readonly TopicDescription[]): Finding[] {
  const { brokerId, setAside = [] } = logDir
  const lost = setAside.filter((file) => file.cause !== 'torn' && isLost(file, logDir, topics))
  const [first] = lost
  if (first === undefined) return []
  const what =
    first.topic === null
      ? 'a corrupt journal file, which may hold records that no replica has'
      : `records of ${first.topic}-${first.partition!} from offset ${first.startOffset} that no replica has`
  const more = lost.length > 1 ? `, and ${lost.length - 1} more (*.set-aside in ${logDir.path})` : ''
  const read =
    first.topic === null
      ? 'Check the disk'
      : 'Read them with `millrace dump --records FILE` or copy them to a topic with `millrace salvage`'
  return [
    {
      status: 'degraded',
      name: 'set-aside-records',
      message: `Broker ${brokerId} has set aside ${what}: ${first.path}${more}`,
      advice: `${read}, then move or delete the file to clear this finding`,
      partitions: [
        ...new Set(
          lost.flatMap(({ topic, partition }) => (topic === null ? [] : [`${topic}-${partition!}`])),
        ),
      ],
    },
  ]
}

/**
 * Whether the records in a set-aside file are lost. A replica that is still catching up may get them back, so they count as lost
 * only if the replica is in sync or the partition has no leader.
 */
function isLost(
  file: SetAsideFile,
  { brokerId, partitions = [] }: LogDir,
  topics: readonly TopicDescription[],
): boolean {
  const stateOf = ({ topic, partition }: Pick<SetAsideFile, 'topic' | 'partition'>) =>
    topics.find(({ name }) => name === topic)?.partitions.find((each) => each.partition === partition)
  if (file.topic === null) {
    // A write-ahead journal that was set aside does not show which records it held. Count them as lost if a partition on this
    // broker has no other replica, or is incomplete here and has no leader.
    return partitions.some((replica) => {
      const state = stateOf(replica)
      return (
        state !== undefined &&
        (state.replicas.length === 1 || (replica.isIncomplete === true && state.leader === null))
      )
    })
  }
  const state = stateOf(file)
  const hasRecords = file.endOffset > file.startOffset
  return (
    hasRecords &&
    !file.isRestored &&
    state !== undefined &&
    (state.leader === null || state.isr.includes(brokerId))
  )
}
