/** TakeCut (API key 1032): the steps of a consistent cut, for a client that may read its topics. */
import { ZERO_UUID } from '../../bytes/uuid.ts'
import { outcomeOf, SUCCESS } from '../../controller/operation.ts'
import type { RequestOf, ResponseInputOf } from '../../protocol/apis.ts'
import { CutStep } from '../../protocol/messages/cut.ts'
import { operationBit } from '../../security/permissions.ts'
import { principalText } from '../../security/principal.ts'
import { CutError, type Cuts } from './cuts.ts'
import type { BrokerServices, RequestContext } from '../../broker/services.ts'
import { anyBroker } from '../../broker/handlers/api-declaration.ts'
import { BY_STATE } from '../../broker/handlers/api-limits.ts'

type Request = RequestOf<'TakeCut'>
type Response = ResponseInputOf<'TakeCut'>

/**
 * The cluster permissions of which any one makes a client an operator. Others do not qualify: ordinary producers have
 * IDEMPOTENT_WRITE, and many applications have CREATE or DESCRIBE.
 */
const OPERATOR_RIGHTS = operationBit('DESCRIBE_CONFIGS') | operationBit('ALTER')

const EMPTY: Response = {
  ...SUCCESS,
  cutId: ZERO_UUID,
  metadataOffset: -1,
  timestampMs: -1,
  partitions: [],
  pinned: [],
}

export interface CutParts {
  readonly cuts: Cuts
}

type CutServices = BrokerServices & CutParts

export const takeCutApi = anyBroker<'TakeCut', CutServices>(
  ({ access }, request, next) => {
    const denied = request.topics.find((topic) => !access.check('READ', 'TOPIC', topic))
    if (denied === undefined) return next(request)
    return {
      ...EMPTY,
      ...outcomeOf('TOPIC_AUTHORIZATION_FAILED', `this user lacks READ on ${nameOf(denied)}`),
    }
  },
  handleTakeCut,
  {
    // The held commits and compaction pins of a cut are limited by their own budgets (src/services/cuts/).
    limits: BY_STATE,
    retryError: 'REQUEST_TIMED_OUT',
    isReadOnly: false,
    audit: ({ step, topics }, { errorCode }) =>
      step === CutStep.HOLD ? [{ topicCount: topics.length, errorCode }] : [],
  },
)

async function handleTakeCut(
  services: CutServices,
  request: Request,
  context: RequestContext,
): Promise<Response> {
  const image = services.image()
  // Rejecting unknown topics also bounds the size of the topic list that is kept in memory while commits are held.
  const missing = request.topics.find((topic) => !image.topicsByName.has(topic))
  if (missing !== undefined)
    return { ...EMPTY, ...outcomeOf('UNKNOWN_TOPIC_OR_PARTITION', `topic ${nameOf(missing)} does not exist`) }
  const access = services.authorizer.accessOf(context, 'TakeCut')
  const isTenant = access !== null && (access.operations('CLUSTER') & OPERATOR_RIGHTS) === 0
  try {
    return { ...EMPTY, ...(await runStep(services, request, principalText(context.principal), isTenant)) }
  } catch (error) {
    if (error instanceof CutError) return { ...EMPTY, ...outcomeOf('OFFSET_NOT_AVAILABLE', error.reason) }
    throw error
  }
}

async function runStep(
  { clock, cuts, image: currentImage }: CutServices,
  request: Request,
  owner: string,
  isTenant: boolean,
): Promise<Partial<Response>> {
  const { cutId, metadataOffset, step } = request
  const topics = [...new Set(request.topics)]
  switch (step) {
    case CutStep.HOLD: {
      // A cut of no topics needs no permission, so it must not hold back any transaction's commit.
      if (topics.length === 0) return { metadataOffset: currentImage().endOffset }
      const hold = await cuts.hold(topics, false, isTenant ? owner : '')
      return { cutId: hold.id, metadataOffset: hold.metadataOffset }
    }
    case CutStep.FINISH: {
      if (cutId === ZERO_UUID && topics.length === 0) return { timestampMs: Math.floor(clock.wallTimeMs()) }
      const options = { isRequired: () => true, uploads: false, owner }
      const { image, timestampMs, partitions } = await cuts.finish(
        { id: cutId, metadataOffset },
        () => [topics],
        options,
      )
      const named = partitions.map((one) => ({ ...one, topic: image.topicsById.get(one.topicId)!.name }))
      return { cutId, timestampMs, partitions: named }
    }
    case CutStep.RENEW:
      return { cutId, pinned: await cuts.renew(cutId, owner) }
    case CutStep.RELEASE:
      cuts.abandon(cutId, owner)
      return { cutId }
    default:
      return outcomeOf('INVALID_REQUEST', `step ${step} is unknown`)
  }
}

/** Truncates a topic name for an error message, because a client can send a name of any length. */
function nameOf(topic: string): string {
  return topic.slice(0, 249)
}
