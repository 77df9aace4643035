/**
 * Produce (API key 0): appends one batch to each of the named partitions.
 *
 * Data plane. The batches stay slices of the request frame, in which they are checked and get their offsets.
 * An uncompressed batch is appended in the turn in which its request starts. A compressed one may have to wait for validation,
 * and later batches of its connection then wait behind it. The response waits until the log is as safe as `acks` requires.
 *
 * With acks=0 there is no response. The request's bytes count against the request budget until the batch is durable, and an error
 * closes the connection, which is the only way to report it.
 *
 * This file handles the request, and `produce-batch.ts` each batch. A client's write to an internal topic fails with INVALID_TOPIC_EXCEPTION.
 * A batch that opens a transaction in its partition first waits for the transaction coordinator.
 */
import type { RequestOf, ResponseOf } from '../../../protocol/apis.ts'
import { RECORD_ERRORS_MAX } from '../../../records/produce-rejection.ts'
import type { Partition } from '../../../replication/partition.ts'
import { PendingProduce, type PartitionResponse } from '../../produce/pending-produce.ts'
import { ProduceGuard } from '../../produce/produce-guard.ts'
import { TransactionalProduce } from '../../produce/transactional-produce.ts'
import type { BrokerServices, RequestContext } from '../../services.ts'
import { HANDLE_LOCALLY, type ApiDeclaration } from '../api-declaration.ts'
import { BY_STATE } from '../api-limits.ts'
import { toLeader } from '../routes.ts'
import { findLeader, writeBatch, type ProduceCall, type Write } from './produce-batch.ts'
import {
  hasFailed,
  rejectRequest,
  respond,
  TOPIC_IDS_SINCE_VERSION,
  type ProduceError,
} from './produce-response.ts'
import { authorizeProduce } from './produce-rule.ts'

type Request = RequestOf<'Produce'>
type Response = ResponseOf<'Produce'>

export const produceApi: ApiDeclaration<'Produce'> = {
  authorize: authorizeProduce,
  handle: handleProduce,
  quota: 'produced-bytes',
  pipelining: 'record-writes',
  isFrameExemptFromShare: true,
  releasesFrame: true,
  afterClose: ({ acks }) => (acks === 0 ? { kind: 'unawaited' } : null),
  // The response can have up to `RECORD_ERRORS_MAX` record errors, whatever the size of the request.
  limits: BY_STATE,
  retryError: 'NOT_LEADER_OR_FOLLOWER',
  isReadOnly: false,
  audit: 'application traffic',
  forwarding: {
    route(ports, { topicData }, apiVersion) {
      const topics = topicData.map(({ name, topicId, partitionData }) => ({
        name,
        topicId: apiVersion >= TOPIC_IDS_SINCE_VERSION ? topicId : undefined,
        indexes: partitionData.map(({ index }) => index),
      }))
      return toLeader(ports, topics)
    },
    errorResponse: (request, { services, context, wasSent }) =>
      wasSent ? rejectRequest(services, request, context, { error: 'REQUEST_TIMED_OUT' }) : HANDLE_LOCALLY,
    maxWaitMs: ({ timeoutMs }) => timeoutMs,
    isLongPoll: false,
    fanOut: null,
    retryOrder: {
      createGuard: () => new ProduceGuard(),
      hasFailed,
      reject: (services, request, context) =>
        rejectRequest(services, request, context, { error: 'NOT_LEADER_OR_FOLLOWER' }),
    },
  },
}

function handleProduce(
  services: BrokerServices,
  request: Request,
  context: RequestContext,
): Response | null | Promise<Response | null> {
  const requestError = checkRequest(request)
  if (requestError !== null) return rejectRequest(services, request, context, requestError)

  const { acks, transactionalId } = request
  const deadlineMs = services.clock.monotonicMs() + Math.max(0, request.timeoutMs)
  const transaction =
    transactionalId === null
      ? null
      : new TransactionalProduce(services.transactions, transactionalId, context.apiVersion)
  const pending = new PendingProduce(services, context.connection, acks === -1 ? -1 : 1, deadlineMs)
  const call: ProduceCall = {
    services,
    context,
    acks,
    pending,
    transaction,
    recordErrorsLeft: RECORD_ERRORS_MAX,
  }
  const responses: Response['responses'] = []
  /** The promise of the last task that this request has queued in `appendOrder`. It rejects if that task or an earlier one throws. */
  let lastStep: Promise<void> | null = null
  if (transaction !== null)
    lastStep = services.appendOrder.run(context.channel, 0, () =>
      transaction.verify(ledBatches(call, request)),
    )

  for (const topic of request.topicData) {
    const partitionResponses = new Array<PartitionResponse>(topic.partitionData.length)
    responses.push({ name: topic.name, topicId: topic.topicId, partitionResponses })
    for (let index = 0; index < topic.partitionData.length; index++) {
      const data = topic.partitionData[index]!
      pending.batchStarted()
      const write: Write = { topic, data, responses: partitionResponses, index }
      lastStep = services.appendOrder.run(context.channel, data.records?.length ?? 0, () =>
        writeBatch(call, write),
      )
    }
  }

  if (pending.isComplete && lastStep === null) return respond(services, context, acks, responses)
  const finish = (): Response | null => respond(services, context, acks, responses)
  if (pending.isComplete && lastStep !== null) return lastStep.then(finish)
  return new Promise((resolve, reject) => {
    pending.whenComplete(() => resolve(finish()))
    lastStep?.catch(reject)
  })
}

/** @returns The error that fails the whole request, or null. */
function checkRequest(request: Request): ProduceError | null {
  if (request.acks < -1 || request.acks > 1) {
    return {
      error: 'INVALID_REQUIRED_ACKS',
      message: `Cannot produce with acks=${request.acks}: expected -1, 0 or 1`,
    }
  }
  if (request.transactionalId === null) return null
  // Transactions require acks=all. Otherwise a failover could lose acknowledged records of a transaction that then commits.
  if (request.acks !== -1) {
    return {
      error: 'INVALID_REQUIRED_ACKS',
      message: `Cannot produce in a transaction with acks=${request.acks}: set acks=all`,
    }
  }
  return null
}

/** The batches of the request that this broker may append now, each with its partition. */
function* ledBatches(call: ProduceCall, request: Request): IterableIterator<[Partition, Uint8Array]> {
  for (const topic of request.topicData) {
    for (const data of topic.partitionData) {
      const partition = findLeader(call, { topic, data })
      if (!('error' in partition) && data.records !== null) yield [partition, data.records]
    }
  }
}
