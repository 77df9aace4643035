/** Millrace's queue client against Apache Kafka. */
import { afterAll, beforeAll, describe } from 'vitest'
import { Client, silentLogger } from '../../../src/index.ts'
import { QUEUE_SETTINGS, queueSuite } from '../../client/queue/suite.ts'
import { kafkaMissing, startKafka } from '../kafka/kafka.ts'

describe.skipIf(kafkaMissing !== null)('queues against Apache Kafka', { timeout: 90_000 }, () => {
  let kafka
  beforeAll(async () => {
    kafka = await startKafka({ settings: QUEUE_SETTINGS })
  }, 180_000)
  afterAll(() => kafka?.stop())

  queueSuite(() => new Client({ bootstrap: kafka.bootstrap, logger: silentLogger }))
})
