/**
 * MirrorBatches (API key 1101): appends batches to mirrored topics as RestoreBatches does, or describes the ends of their logs.
 *
 * Each entry names the generation of the topic's mirror state, a counter that rises when that state changes. So a mirror that has
 * missed a switchover or a truncation writes nothing.
 */
import type { ApiDeclaration } from '../../broker/handlers/api-declaration.ts'
import { BY_REQUEST } from '../../broker/handlers/api-limits.ts'
import { toLeader } from '../../broker/handlers/routes.ts'
import { perItem, TOPIC_DENIED } from '../../broker/handlers/rule.ts'
import type { BrokerServices, RequestContext } from '../../broker/services.ts'
import { storageErrorOf } from '../../broker/storage-error.ts'
import { outcomeOf, SUCCESS, type Outcome } from '../../controller/operation.ts'
import type { PartitionLog } from '../../log/partition-log.ts'
import type { RequestOf, ResponseInputOf } from '../../protocol/apis.ts'
import { DESCRIBE_END } from '../../protocol/messages/mirrors.ts'
import { attributesAt, baseOffsetAt, isControl, recordCountAt } from '../../records/batch-header.ts'
import { splitBatches } from '../../records/fetched-batches.ts'
import { summarizeBatch } from '../../records/mirrored-batches.ts'
import { checkGeneration } from '../../replication/writer.ts'
import { appendAtOffsets, timeoutOf } from '../cuts/append-at-offsets.ts'

type Entry = RequestOf<'MirrorBatches'>['partitions'][number]
type Result = Omit<ResponseInputOf<'MirrorBatches'>['partitions'][number], 'topic' | 'partition'>

/**
 * The most batches without data to skip while searching backwards for the last batch with data. Such batches are transaction
 * markers and fillers (empty batches that cover a gap in the offsets).
 */
const TAIL_BATCHES_MAX = 64
/** The most partitions described concurrently. Each description reads one batch, which can be of any size. */
const DESCRIPTIONS_AT_ONCE = 8

export const mirrorBatchesApi: ApiDeclaration<'MirrorBatches'> = {
  authorize: async ({ access }, request, next) => ({
    partitions: await perItem(
      request.partitions,
      ({ topic, partition, startOffset }) => {
        const operations =
          startOffset === DESCRIBE_END ? (['READ'] as const) : (['WRITE', 'ALTER_CONFIGS'] as const)
        return operations.every((operation) => access.check(operation, 'TOPIC', topic))
          ? null
          : { topic, partition, ...TOPIC_DENIED }
      },
      async (partitions) => (await next({ ...request, partitions })).partitions,
    ),
  }),
  handle: handleMirrorBatches,
  quota: 'produced-bytes',
  pipelining: 'none',
  limits: BY_REQUEST,
  retryError: 'REQUEST_TIMED_OUT',
  isReadOnly: false,
  audit: 'application traffic',
  forwarding: {
    route: (ports, { partitions }) =>
      toLeader(
        ports,
        partitions.map(({ topic, partition }) => ({ name: topic, indexes: [partition] })),
      ),
    errorResponse: ({ partitions }) => ({
      partitions: partitions.map(({ topic, partition }) => ({
        topic,
        partition,
        ...outcomeOf('REQUEST_TIMED_OUT', 'the leader does not respond'),
      })),
    }),
    maxWaitMs: timeoutOf,
    isLongPoll: false,
    fanOut: null,
  },
}

async function handleMirrorBatches(
  services: BrokerServices,
  request: RequestOf<'MirrorBatches'>,
  context: RequestContext,
): Promise<ResponseInputOf<'MirrorBatches'>> {
  const deadlineMs = services.clock.monotonicMs() + timeoutOf(request)
  const descriptions: Promise<Result>[] = []
  const results = request.partitions.map((entry): Promise<Result> => {
    const failed = (error: unknown): Outcome => outcomeOf(storageErrorOf(services.logger, error), null)
    if (entry.startOffset !== DESCRIBE_END) {
      // Such a mirror would mistake a corrected zstd frame for other records.
      if (!request.ignoresWindows)
        return Promise.resolve(
          outcomeOf('UNSUPPORTED_VERSION', 'the mirror process is older than 0.6.0. Upgrade it'),
        )
      const writer = { kind: 'mirror', generation: entry.generation } as const
      return appendAtOffsets(services, context, entry, writer, deadlineMs).catch(failed)
    }
    const turn = descriptions.at(-DESCRIPTIONS_AT_ONCE) ?? Promise.resolve()
    descriptions.push(turn.then(() => describeEnd(services, entry)).catch(failed))
    return descriptions.at(-1)!
  })
  const settled = await Promise.all(results)
  return {
    partitions: request.partitions.map(({ topic, partition }, index) => ({
      topic,
      partition,
      ...settled[index]!,
    })),
  }
}

async function describeEnd({ partitions }: BrokerServices, entry: Entry): Promise<Result> {
  const partition = partitions.lookup(entry.topic, entry.partition)
  if (typeof partition === 'string') return outcomeOf(partition, null)
  const { log, leaderEpoch } = partition
  const { logEndOffset: endOffset } = log
  const tail = await findTail(log, endOffset)
  const refusal = checkGeneration(partition.mirror, entry.generation)
  if (refusal !== null) return outcomeOf(refusal.error, refusal.message)
  const isUnchanged = partition.leaderEpoch === leaderEpoch && log.logEndOffset === endOffset
  if (!isUnchanged || !partition.isFullyReplicated)
    return outcomeOf('NOT_ENOUGH_REPLICAS', 'not enough in-sync replicas have the whole log')
  const hasOpenTransaction = log.producers().transactions.firstOpenOffset < Infinity
  return { ...SUCCESS, startOffset: partition.startOffset, endOffset, hasOpenTransaction, ...tail }
}

async function findTail(log: PartitionLog, endOffset: number): Promise<Partial<Result>> {
  let tailOffset = endOffset
  let last: Pick<Result, 'lastEpoch' | 'lastEpochEndOffset'> | null = null
  for (let count = 0; count < TAIL_BATCHES_MAX && tailOffset > log.logStartOffset; count++) {
    const { chunks } = await log.read(tailOffset - 1, tailOffset, 1, true)
    const [batch] = chunks.length === 0 ? [] : splitBatches(chunks[0]!)
    if (batch === undefined) break
    tailOffset = baseOffsetAt(batch, 0)
    const summary = summarizeBatch(batch)
    if (summary.sourceEpoch >= 0)
      last ??= { lastEpoch: summary.sourceEpoch, lastEpochEndOffset: summary.lastOffset + 1 }
    if (recordCountAt(batch, 0) > 0 && !isControl(attributesAt(batch, 0)))
      return { tailOffset, ...summary, ...last }
  }
  return { tailOffset, ...last }
}
