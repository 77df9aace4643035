/** Builds the responses to Produce requests. Each check of the handler reports its failure as a `ProduceError`. */
import type { RequestOf, ResponseInputOf, ResponseOf } from '../../../protocol/apis.ts'
import { errorByCode, errorCode, type ErrorName } from '../../../protocol/errors.ts'
import type { InvalidRecord } from '../../../records/produce-rejection.ts'
import type { PartitionResponse } from '../../produce/pending-produce.ts'
import type { BrokerServices, RequestContext } from '../../services.ts'
import { LeaderHints, NO_HINT } from './leader-hints.ts'

type Response = ResponseOf<'Produce'>

/** Version from which topics are named by ID (KIP-516). */
export const TOPIC_IDS_SINCE_VERSION = 13
/** Version from which a response can name the current leader (KIP-951). */
const HINTS_SINCE_VERSION = 10
/** In a response: no log append time, or no offset. */
export const NONE = -1

/** Why a request or one of its batches is not appended. */
export interface ProduceError {
  readonly error: ErrorName
  readonly message?: string | undefined
  readonly logStartOffset?: number
  readonly recordErrors?: readonly InvalidRecord[] | undefined
}

/** The response to a request whose batches all have a result. With acks=0 it is null, and an error closes the connection. */
export function respond(
  services: BrokerServices,
  context: RequestContext,
  acks: number,
  responses: Response['responses'],
): Response | null {
  if (acks !== 0)
    return { responses, throttleTimeMs: 0, nodeEndpoints: addHints(services, responses, context) }
  const failure = responses.flatMap((topic) => topic.partitionResponses).find((one) => one.errorCode !== 0)
  if (failure !== undefined)
    context.connection.close(`Produce with acks=0 failed: ${errorByCode(failure.errorCode).name}`)
  return null
}

/** Fails every batch of a request with the same error, and appends nothing. */
export function rejectRequest(
  services: BrokerServices,
  { acks, topicData }: RequestOf<'Produce'>,
  context: RequestContext,
  error: ProduceError,
): Response | null {
  const responses = topicData.map(({ name, topicId, partitionData }) => ({
    name,
    topicId,
    partitionResponses: partitionData.map(({ index }) => toPartitionResponse(index, error)),
  }))
  return respond(services, context, acks, responses)
}

/** The result of a failed batch, with at most `recordErrorsMax` of its record errors. */
export function toPartitionResponse(
  index: number,
  { error, message, logStartOffset, recordErrors }: ProduceError,
  recordErrorsMax = 0,
): PartitionResponse {
  return {
    index,
    errorCode: errorCode(error),
    baseOffset: NONE,
    logAppendTimeMs: NONE,
    logStartOffset: logStartOffset ?? NONE,
    recordErrors: recordErrors?.slice(0, recordErrorsMax) ?? [],
    errorMessage: message ?? null,
    currentLeader: NO_HINT,
  }
}

/** Whether any batch has failed. */
export function hasFailed({ responses }: Pick<ResponseInputOf<'Produce'>, 'responses'>): boolean {
  for (const { partitionResponses } of responses)
    for (const response of partitionResponses) if (response.errorCode !== 0) return true
  return false
}

/** Names the current leader of each partition that this broker does not lead (KIP-951). */
function addHints(
  services: BrokerServices,
  responses: Response['responses'],
  context: RequestContext,
): Response['nodeEndpoints'] {
  if (context.apiVersion < HINTS_SINCE_VERSION || !hasFailed({ responses })) return []
  const image = services.image()
  const hints = new LeaderHints(services, context)
  const byId = context.apiVersion >= TOPIC_IDS_SINCE_VERSION
  for (const { name, topicId, partitionResponses } of responses) {
    const topicName = byId ? image.topicsById.get(topicId)?.name : name
    if (topicName === undefined) continue
    for (const response of partitionResponses)
      response.currentLeader = hints.hintFor(errorByCode(response.errorCode).name, topicName, response.index)
  }
  return hints.endpoints
}
