/**
 * Finds what a leader would reject in a batch, before any batch of the request is sent. Partitions are not written atomically, so a
 * later rejection would leave a part of the request stored.
 */
import { validateRecords } from '../../broker/handlers/records/produce-batch.ts'
import { recordsJob } from '../../broker/produce/records-job.ts'
import type { BrokerServices } from '../../broker/services.ts'
import { errorCode } from '../../protocol/errors.ts'
import { readBatchHeader } from '../../records/batch-header.ts'
import { checkFraming } from '../../records/produced-header.ts'
import type { GatewayError } from './gateway-error.ts'
import { failureOf } from './produce-outcome.ts'

export async function findRejection(
  services: BrokerServices,
  topic: string,
  batch: Uint8Array,
): Promise<GatewayError | null> {
  const config = services.partitions.topicConfig(topic)
  const job = recordsJob(
    batch,
    readBatchHeader(batch, 0),
    config,
    services.retention.clock.wallTimeMs(),
    undefined,
  )
  const result = checkFraming(batch, config.maxMessageBytes) ?? (await validateRecords(services, topic, job))
  if (!('error' in result)) return null
  return failureOf({ errorCode: errorCode(result.error), errorMessage: result.message, logStartOffset: -1 })
}
