/**
 * InitProducerId (API key 22): gives an idempotent producer an id that no producer ever had (KIP-98).
 *
 * Without a transactional ID, every call returns a new producer ID with epoch 0, even a request to bump the epoch (KIP-360). Such
 * IDs are not stored anywhere, and a new ID has the same effect.
 *
 * With a transactional id, the coordinator of that id responds.
 */
import type { RequestOf, ResponseInputOf } from '../../protocol/apis.ts'
import { errorCode, type ErrorName } from '../../protocol/errors.ts'
import type { RequestContext } from '../../broker/services.ts'
import { answerOr } from '../groups/group-requests.ts'
import type { TransactionServices } from './parts.ts'

type Response = ResponseInputOf<'InitProducerId'>

const FENCED_ERROR_VERSION = 4

export async function handleInitProducerId(
  services: TransactionServices,
  request: RequestOf<'InitProducerId'>,
  { apiVersion }: RequestContext,
): Promise<Response> {
  const isIncomplete = (request.producerId === -1) !== (request.producerEpoch === -1)
  if (isIncomplete || request.transactionalId === '') return rejectInitProducerId('INVALID_REQUEST')
  if (request.transactionalId !== null)
    return initTransactional(services, request.transactionalId, request, apiVersion)
  const producerId = await services.producerIds.next()
  if (producerId === null) return rejectInitProducerId('COORDINATOR_NOT_AVAILABLE')
  return { throttleTimeMs: 0, errorCode: 0, producerId, producerEpoch: 0 }
}

async function initTransactional(
  { config, transactions }: TransactionServices,
  id: string,
  request: RequestOf<'InitProducerId'>,
  apiVersion: number,
): Promise<Response> {
  const timeoutMs = request.transactionTimeoutMs
  if (timeoutMs <= 0 || timeoutMs > config.transactionTimeoutMsMax)
    return rejectInitProducerId('INVALID_TRANSACTION_TIMEOUT')
  const fenced = apiVersion >= FENCED_ERROR_VERSION ? 'PRODUCER_FENCED' : 'INVALID_PRODUCER_EPOCH'
  const initialized = transactions.withShard(id, (shard) => shard.initProducerId(id, request, timeoutMs))
  return answerOr<Response>(
    initialized.then((producer) => ({ errorCode: 0, ...producer })),
    (error) => rejectInitProducerId(error === 'PRODUCER_FENCED' ? fenced : error),
  )
}

export function rejectInitProducerId(error: ErrorName): Response {
  return { throttleTimeMs: 0, errorCode: errorCode(error), producerId: -1, producerEpoch: -1 }
}
