/**
 * What the loops of `run` and `runBatches` share. A "worker" is an async task that calls the handler for one record or batch after
 * another. A handler that is still running `handlerGraceMs` after its timeout is "abandoned": the run stops waiting for it.
 */
import type { Clock, Logger } from '../../../env/index.ts'
import type { ConsumerRecord } from '../../consumer/consumer-options.ts'
import type { WorkerSource } from '../../consumer/consumer.ts'
import type { TimeSlice } from '../../time-slice.ts'
import type { InFlightWork, Progress, TopicPartitionState } from '../commits/progress.ts'
import type { HandlerTurn, StaleHandlerCommits } from '../commits/stale-handler-commits.ts'
import type { CallOutcomes } from '../failures/call-outcomes.ts'
import type { RetryPolicy } from '../failures/retry-policy.ts'
import type { Deadline, HandlerDeadlines } from '../handover/handler-deadlines.ts'
import type { Handover } from '../handover/handover.ts'
import type { RunningHandlers } from '../handover/running-handlers.ts'
import type { GroupRunConfig } from '../run-options.ts'

/** What a run needs from the group consumer. */
export interface RunPorts<K, V> {
  readonly clock: Clock
  readonly logger: Logger
  readonly group: string
  readonly config: GroupRunConfig<K, V>
  readonly slice: TimeSlice
  readonly source: WorkerSource<K, V>
  readonly progress: Progress
  readonly handlers: RunningHandlers
  readonly deadlines: HandlerDeadlines
  readonly staleCommits: StaleHandlerCommits
  readonly handlerTimeoutMs: number
  readonly retries: RetryPolicy<K, V> | null
  readonly handover: Handover
  readonly outcomes: CallOutcomes<K, V>
  onReleased(inFlight: InFlightWork): void
  /** Seeks back to `offset`, so that its record is read again. Returns false if the member no longer reads the partition. */
  rewind(owned: TopicPartitionState, offset: number): boolean
}

export interface Worker extends Deadline, HandlerTurn {
  isAbandoned: boolean
}

interface WorkerSteps {
  work(): Promise<void>
  /** Treats the hung call as aborted, so that its records are delivered again. */
  abandon(): void
  /** Called once, when `work` has ended or was abandoned. */
  end(): void
}

export function startWorker<K, V>(ports: RunPorts<K, V>, worker: Worker, steps: WorkerSteps): void {
  const { handlers, deadlines, staleCommits, logger, group } = ports
  let stopWaiting: () => void
  const mayBeAbandoned = ports.config.handlerGraceMs !== Infinity
  if (mayBeAbandoned)
    deadlines.watch(worker, () => {
      const { owned, offset } = worker.calls()[0]!
      worker.isAbandoned = true
      steps.abandon()
      logger.warn(
        'Cannot end a handler within handlerGraceMs after its timeout; going on without it. Make the handler honour its signal',
        { event: 'client.handler_abandoned', group, topic: owned.topic, partition: owned.partition, offset },
      )
      stopWaiting()
      steps.end()
    })
  void handlers
    .run((forget) => {
      stopWaiting = forget
      return staleCommits.watch(worker, mayBeAbandoned, () => steps.work())
    })
    .catch((thrown: unknown) => ports.handover.fail(thrown))
    .finally(() => {
      deadlines.forget(worker)
      staleCommits.forget(worker)
      if (!worker.isAbandoned) steps.end()
    })
}

/**
 * Returns the record, or a corrected copy if its handler has overwritten a field that identifies it. Those fields decide
 * where the partition continues, how attempts are counted, and which record becomes a dead letter.
 */
export function asDelivered<K, V>(
  record: ConsumerRecord<K, V>,
  { topic, partition }: TopicPartitionState,
  offset: number,
  timestamp: number,
): ConsumerRecord<K, V> {
  const isSamePartition = record.topic === topic && record.partition === partition
  if (isSamePartition && record.offset === offset && record.timestamp === timestamp) return record
  return { ...record, topic, partition, offset, timestamp }
}
