/**
 * Allocates blocks of producer IDs to brokers (KIP-730). A block is returned only after its record is committed, so no
 * ID is issued twice (docs/development/faults.md P4). IDs that a broker has not used when it stops are lost.
 */
import { crc32c } from '../bytes/crc32c.ts'
import { PRODUCER_ID_BLOCK_COUNT } from '../metadata/limits.ts'
import type { ErrorName } from '../protocol/errors.ts'
import type { Operation } from './operation.ts'

/**
 * A new cluster picks its first block of producer IDs at random from this many blocks. They span only a tenth of
 * `PRODUCER_ID_STEP`, so that `countRecoveries` does not mistake the pick for the jump that a quorum recovery makes.
 */
const FIRST_BLOCK_CHOICES = 100_000

export interface AllocateProducerIds {
  readonly brokerId: number
  readonly brokerEpoch: number
}

export interface ProducerIdBlock {
  readonly error: ErrorName
  readonly errorMessage: string | null
  /** -1 unless `error` is `NONE`. */
  readonly firstId: number
  readonly count: number
}

export const allocateProducerIds: Operation<AllocateProducerIds, ProducerIdBlock> = {
  decide(request, { image, settings }) {
    const rejected = (error: ErrorName, message: string) => ({
      records: [],
      response: allocateProducerIds.reject(request, error, message),
    })
    const { brokerId, brokerEpoch } = request
    const broker = image.brokers.get(brokerId)
    if (broker === undefined) return rejected('BROKER_ID_NOT_REGISTERED', `There is no broker ${brokerId}`)
    if (broker.epoch !== brokerEpoch) {
      return rejected(
        'STALE_BROKER_EPOCH',
        `Stale broker epoch: broker ${brokerId} has epoch ${broker.epoch}, the request has ${brokerEpoch}`,
      )
    }
    const startsAtRandom = image.nextProducerId === 0 && settings.startsProducerIdsAtRandom !== false
    const firstId = startsAtRandom ? randomFirstId(broker.incarnationId) : image.nextProducerId
    const nextProducerId = firstId + PRODUCER_ID_BLOCK_COUNT
    if (!Number.isSafeInteger(nextProducerId))
      return rejected('UNKNOWN_SERVER_ERROR', 'Cannot allocate producer IDs: the ID range is exhausted')
    return {
      records: [{ kind: 'producerIds', brokerId, brokerEpoch, nextProducerId }],
      response: { error: 'NONE', errorMessage: null, firstId, count: PRODUCER_ID_BLOCK_COUNT },
    }
  },

  reject: (_request, error, errorMessage) => ({ error, errorMessage, firstId: -1, count: 0 }),
}

/**
 * Chooses a new cluster's first producer ID at random. A producer keeps its ID when its cluster is replaced, as when a broker
 * restarts with an empty disk, or voters that boot without their volumes form a second cluster. If both clusters began at 0, the
 * new one would acknowledge that producer's batches as duplicates of another's, without storing them. The cluster ID cannot be
 * the seed, because `cluster.id` may be the same for both.
 */
function randomFirstId(incarnationId: string): number {
  const hash = crc32c(new TextEncoder().encode(incarnationId)) >>> 0
  return (hash % FIRST_BLOCK_CHOICES) * PRODUCER_ID_BLOCK_COUNT
}
